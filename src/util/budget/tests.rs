use super::*;
use std::time::Duration;

const KIB: usize = 1 << 10;

#[test]
fn charged_bytes_are_released() {
    let budget = Budget::new("test", 10 * KIB);
    let mut charge = budget.try_charge(4 * KIB).unwrap();
    assert!(charge.try_grow_to(6 * KIB) && charge.try_grow_to(5 * KIB));
    assert_eq!((charge.bytes(), budget.bytes()), (6 * KIB, 6 << 10));
    assert!(budget.try_charge(5 * KIB).is_none() && !charge.try_grow_to(11 * KIB));
    charge.shrink_to(2 * KIB);
    assert_eq!((charge.bytes(), budget.bytes()), (2 * KIB, 2 << 10));
    charge.merge(budget.try_charge(8 * KIB).unwrap());
    assert_eq!((charge.bytes(), budget.bytes()), (10 * KIB, 10 << 10));
    assert!(budget.charge_or_refuse(1).is_none());
    assert_eq!(budget.refused.get(), 1);
    drop(charge);
    assert_eq!((budget.bytes(), budget.bytes_max()), (0, 10 << 10));
}

/// Without the overdraft, each charge would hold part of what it needs and none could proceed.
#[tokio::test(start_paused = true)]
async fn growing_charges_do_not_deadlock() {
    let budget = Budget::new("test", 10 * KIB);
    let grow = || {
        let budget = Arc::clone(&budget);
        async move {
            let mut charge = Arc::clone(&budget).charge(2 * KIB).await;
            tokio::time::sleep(Duration::from_millis(1)).await;
            for bytes in (3..=8).map(|n| n * KIB) {
                if !charge.try_grow_to(bytes) {
                    let more = Arc::clone(&budget).charge(bytes - charge.bytes()).await;
                    charge.merge(more);
                }
                assert_eq!(charge.bytes(), bytes);
                assert!(budget.bytes() <= (10 + 8) << 10, "only one charge may exceed the budget");
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        }
    };
    let all = futures_util::future::join_all((0..5).map(|_| grow()));
    tokio::time::timeout(Duration::from_secs(1), all).await.expect("the charges deadlocked");
    assert_eq!(budget.bytes(), 0);
    assert!(budget.waited.get() > 0);
}

#[tokio::test(start_paused = true)]
async fn oversized_charge_takes_the_overdraft_and_others_time_out() {
    let budget = Budget::new("test", 10 * KIB);
    let small = budget.try_charge(KIB).unwrap();
    let large = Arc::clone(&budget).charge(100 * KIB).await;
    assert_eq!((large.bytes(), budget.bytes()), (100 * KIB, 101 << 10));
    let deadline = Instant::now() + Duration::from_secs(1);
    assert!(budget.charge_by(deadline, 50 * KIB).await.is_none());
    assert_eq!((Instant::now(), budget.refused.get()), (deadline, 1));
    assert_eq!(budget.try_charge(9 * KIB).unwrap().bytes(), 9 * KIB, "the rest should be available");
    drop(large);
    let second = budget.charge_by(deadline, 50 * KIB).await.unwrap();
    assert_eq!(budget.bytes(), 51 << 10);
    drop((second, small));
    assert_eq!(budget.bytes(), 0);
}

#[test]
fn bytes_hold_their_charge_until_the_last_clone_is_dropped() {
    let budget = Budget::new("test", 10 * KIB);
    let bytes = hold(Bytes::from(vec![7; 2000]), budget.try_charge(2000).unwrap());
    let part = bytes.slice(..10);
    drop(bytes);
    assert_eq!((&part[..], budget.bytes()), (&[7; 10][..], 2 << 10));
    drop(part);
    assert_eq!(budget.bytes(), 0);
}
