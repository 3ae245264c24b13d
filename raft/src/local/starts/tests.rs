use super::*;

fn vote(term: u64, committed: bool) -> Vote {
    Vote { term, node: 1, committed }
}

fn id(term: u64, index: u64) -> LogId {
    LogId { term, index }
}

/// Node 2 at a start, with its vote and its last entry.
fn stated(number: u64, process: u64, vote: Vote, last: LogId) -> StatedStart {
    let start = Start { number, process };
    StatedStart { node_id: 2, directory_id: 20, start, vote: Some(vote), last: Some(last) }
}

/// One that lacks nothing.
fn of(number: u64, process: u64) -> StatedStart {
    stated(number, process, vote(3, true), id(3, 9))
}

fn starts() -> Starts {
    with_seen(Vec::new())
}

fn with_seen(seen: Vec<SeenStart>) -> Starts {
    Starts::new(Some(Start { number: 1, process: 1 }), None, seen, CancellationToken::new())
}

/// When no other process answers at the address.
fn accept(starts: &Starts, stated: &StatedStart) -> Result<CancellationToken, StartRefusal> {
    starts.accept(stated, &[])
}

#[test]
fn restarts_pass_and_end_the_connections_of_the_start_before() {
    let starts = starts();
    let mut before: Option<CancellationToken> = None;
    for number in 1..100 {
        let process = 1_000 + number;
        let stated = stated(number, process, vote(3, true), id(3, number));
        assert!(starts.known(&stated).is_none(), "it is new");
        let ended = accept(&starts, &stated).unwrap();
        assert!(before.is_none_or(|before| before.is_cancelled()) && !ended.is_cancelled());
        assert!(starts.known(&stated).is_some(), "a second connection");
        starts.note_vote(2, Some(process), vote(3, false));
        starts.note_acknowledged(2, Some(process), vote(3, true), id(3, number));
        before = Some(ended);
    }
}

#[test]
fn an_older_copy_is_refused_by_its_number_its_vote_or_its_log() {
    let starts = starts();
    accept(&starts, &of(5, 50)).unwrap();
    starts.note_acknowledged(2, Some(50), vote(3, true), id(3, 12));
    let older = |number, vote, last| accept(&starts, &stated(number, 60, vote, last)).unwrap_err();
    let all_there = (vote(3, true), id(3, 12));
    for number in [4, 5] {
        let refusal = older(number, all_there.0, all_there.1);
        assert_eq!(refusal, StartRefusal::OlderStart { stated: number, seen: 5 });
    }
    assert_eq!(older(6, vote(2, true), id(2, 20)), StartRefusal::OlderVote { seen: 3 });
    assert_eq!(older(6, vote(3, false), id(3, 12)), StartRefusal::OlderVote { seen: 3 });
    assert_eq!(older(6, all_there.0, id(3, 11)), StartRefusal::OlderLog { acknowledged: id(3, 12) });
    starts.note_vote(2, Some(50), vote(4, false));
    assert_eq!(older(6, all_there.0, all_there.1), StartRefusal::OlderVote { seen: 4 });
    // A leader of term 4 truncated what that of term 3 had not committed.
    accept(&starts, &stated(6, 60, vote(4, true), id(3, 8))).unwrap();
}

#[test]
fn the_process_before_is_refused_and_its_directory_is_not_outdated_for_it() {
    let starts = starts();
    for number in [5, 6] {
        accept(&starts, &of(number, number)).unwrap();
    }
    let refusal = accept(&starts, &of(5, 5)).unwrap_err();
    assert_eq!((refusal, refusal.outdates()), (StartRefusal::Replaced, None));
    // The later one was a copy: it says so itself.
    assert!(starts.forget(2, [6, 6]));
    accept(&starts, &of(5, 5)).unwrap();
}

#[test]
fn late_answers_of_another_process_count_for_nothing() {
    let starts = starts();
    // A copy is taken for the node, and acknowledges; then it says itself that it is one.
    accept(&starts, &of(6, 60)).unwrap();
    starts.forget(2, [61, 60]);
    accept(&starts, &of(5, 50)).unwrap();
    starts.note_vote(2, Some(60), vote(7, false));
    starts.note_acknowledged(2, Some(60), vote(7, true), id(7, 99));
    starts.note_acknowledged(2, None, vote(7, true), id(7, 99));
    accept(&starts, &of(6, 51)).unwrap();
}

#[test]
fn the_vote_with_which_a_cluster_is_bootstrapped_is_never_on_disk_and_counts_for_nothing() {
    let starts = starts();
    let young = |number| StatedStart { vote: None, last: None, ..of(number, number) };
    accept(&starts, &young(1)).unwrap();
    starts.note_vote(2, Some(1), vote(0, true));
    accept(&starts, &young(2)).unwrap();
}

#[test]
fn a_new_process_beside_the_known_one_is_on_a_copy_wherever_they_are() {
    let starts = starts();
    accept(&starts, &of(5, 50)).unwrap();
    let refusal = starts.accept(&of(6, 60), &[of(5, 50)]).unwrap_err();
    assert_eq!((refusal, refusal.outdates()), (StartRefusal::RunsTwice, Some(Outdated::RunsTwice)));
    // It answers at another address of the same name.
    assert_eq!(starts.accept(&of(6, 60), &[of(6, 60), of(5, 50)]).unwrap_err(), StartRefusal::RunsTwice);
}

#[test]
fn of_two_new_processes_none_is_outdated_and_the_one_at_the_address_is_taken() {
    for starts in [starts(), with_seen(vec![seen(4, 40)])] {
        let refusal = starts.accept(&of(5, 50), &[of(5, 51)]).unwrap_err();
        assert_eq!((refusal, refusal.outdates()), (StartRefusal::AnotherAnswers, None));
        // A name may stand for the addresses of both.
        starts.accept(&of(5, 50), &[of(5, 51), of(5, 50)]).unwrap();
    }
}

#[test]
fn an_older_copy_at_the_address_of_a_node_says_nothing_against_the_node() {
    let starts = with_seen(vec![seen(7, 70)]);
    starts.accept(&of(8, 80), &[of(5, 50)]).unwrap();
}

fn seen(number: u64, process: u64) -> SeenStart {
    SeenStart { node_id: 2, directory_id: 20, number, process }
}

#[derive(Default)]
struct Kept(Mutex<Vec<SeenStart>>);

impl Directory for Kept {
    fn cluster_id(&self) -> Option<u128> {
        None
    }

    fn save_cluster_id(&self, _: u128) -> io::Result<()> {
        Ok(())
    }

    fn save_seen_start(&self, seen: SeenStart) -> io::Result<()> {
        self.forget_seen_start(seen.node_id)?;
        self.0.lock().push(seen);
        Ok(())
    }

    fn forget_seen_start(&self, node_id: u64) -> io::Result<()> {
        self.0.lock().retain(|seen| seen.node_id != node_id);
        Ok(())
    }
}

#[test]
fn the_newest_start_is_saved_last_and_one_that_was_forgotten_is_not_known_after_a_restart() {
    let (starts, kept) = (starts(), Kept::default());
    accept(&starts, &of(5, 50)).unwrap();
    accept(&starts, &of(6, 60)).unwrap();
    // Whichever of the two is saved first.
    for _ in 0..2 {
        starts.save_seen(2, &kept).unwrap();
        assert_eq!(*kept.0.lock(), [seen(6, 60)]);
    }
    let restarted = with_seen(kept.0.lock().clone());
    assert!(restarted.known(&of(6, 60)).is_some());
    assert_eq!(accept(&restarted, &of(6, 61)).unwrap_err(), StartRefusal::OlderStart { stated: 6, seen: 6 });
    let wiped = StatedStart { directory_id: 21, ..of(1, 52) };
    accept(&restarted, &wiped).unwrap();
    // It was a copy.
    starts.forget(2, [61, 60]);
    starts.save_seen(2, &kept).unwrap();
    accept(&with_seen(kept.0.lock().clone()), &of(5, 50)).unwrap();
}
