//! Helpers that encode each type of metric.

use crate::util::counter::Counter;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric, MetricEncoder, NoLabelSet};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Unit;
use raft::Histogram;
use std::fmt;
use std::time::Duration;

/// Writes one metric per call.
pub(super) struct MetricWriter<'a>(pub(super) DescriptorEncoder<'a>);

impl MetricWriter<'_> {
    pub(super) fn counter(&mut self, name: &str, help: &str, unit: Option<&Unit>, value: u64) -> fmt::Result {
        ConstCounter::new(value).encode(self.0.encode_descriptor(name, help, unit, MetricType::Counter)?)
    }

    pub(super) fn gauge(&mut self, name: &str, help: &str, unit: Option<&Unit>, value: u64) -> fmt::Result {
        let value = i64::try_from(value).unwrap_or(i64::MAX);
        ConstGauge::new(value).encode(self.0.encode_descriptor(name, help, unit, MetricType::Gauge)?)
    }

    pub(super) fn seconds(&mut self, name: &str, help: &str, value: Duration) -> fmt::Result {
        let encoder = self.0.encode_descriptor(name, help, Some(&Unit::Seconds), MetricType::Gauge)?;
        ConstGauge::new(value.as_secs_f64()).encode(encoder)
    }

    pub(super) fn total_seconds(&mut self, name: &str, help: &str, value: Duration) -> fmt::Result {
        let encoder = self.0.encode_descriptor(name, help, Some(&Unit::Seconds), MetricType::Counter)?;
        ConstCounter::new(value.as_secs_f64()).encode(encoder)
    }

    pub(super) fn histogram(&mut self, name: &str, help: &str, times: &Histogram) -> fmt::Result {
        write_histogram(
            self.0.encode_descriptor(name, help, Some(&Unit::Seconds), MetricType::Histogram)?,
            times,
        )
    }

    /// Writes histograms, each with its labels, as one family.
    pub(super) fn histograms<'h, const N: usize>(
        &mut self,
        name: &str,
        help: &str,
        all: impl IntoIterator<Item = ([(&'static str, String); N], &'h Histogram)>,
    ) -> fmt::Result {
        let mut family = self.0.encode_descriptor(name, help, Some(&Unit::Seconds), MetricType::Histogram)?;
        all.into_iter().try_for_each(|(labels, times)| write_histogram(family.encode_family(&labels)?, times))
    }

    /// Writes [`Counter`]s as one family.
    pub(super) fn counted<const N: usize>(
        &mut self,
        name: &str,
        help: &str,
        label: &'static str,
        counters: [(&str, &Counter); N],
    ) -> fmt::Result {
        let values = counters.map(|(value, counter)| (value.to_owned(), counter.get()));
        self.counters(name, help, label, values)
    }

    /// Writes gauge values as one family.
    pub(super) fn gauges(
        &mut self,
        name: &str,
        help: &str,
        unit: Option<&Unit>,
        label: &'static str,
        values: impl IntoIterator<Item = (String, u64)>,
    ) -> fmt::Result {
        let family = self.0.encode_descriptor(name, help, unit, MetricType::Gauge)?;
        write_family(family, label, values, |now| ConstGauge::new(i64::try_from(now).unwrap_or(i64::MAX)))
    }

    /// Writes a gauge of 1 whose labels carry the information.
    pub(super) fn info<const N: usize>(
        &mut self,
        name: &str,
        help: &str,
        labels: [(&str, &str); N],
    ) -> fmt::Result {
        let mut family = self.0.encode_descriptor(name, help, None, MetricType::Gauge)?;
        ConstGauge::new(1i64).encode(family.encode_family(&labels)?)
    }

    /// Writes counter values as one family.
    pub(super) fn counters(
        &mut self,
        name: &str,
        help: &str,
        label: &'static str,
        values: impl IntoIterator<Item = (String, u64)>,
    ) -> fmt::Result {
        let family = self.0.encode_descriptor(name, help, None, MetricType::Counter)?;
        write_family(family, label, values, ConstCounter::new)
    }
}

fn write_histogram(mut encoder: MetricEncoder<'_>, times: &Histogram) -> fmt::Result {
    // Derive the count from one read of the buckets: they must agree while other threads record.
    let buckets: Vec<(f64, u64)> = times.buckets().collect();
    let count = buckets.iter().map(|(_, count)| count).sum();
    encoder.encode_histogram::<NoLabelSet>(times.sum().as_secs_f64(), count, &buckets, None)
}

fn write_family<M: EncodeMetric>(
    mut family: MetricEncoder<'_>,
    label: &'static str,
    values: impl IntoIterator<Item = (String, u64)>,
    metric: impl Fn(u64) -> M,
) -> fmt::Result {
    for (name, value) in values {
        metric(value).encode(family.encode_family(&[(label, name)])?)?;
    }
    Ok(())
}
