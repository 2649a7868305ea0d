//! Maps values to chart coordinates and chooses the ticks of an axis.

/// Maps values to coordinates along one axis.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Scale {
    /// The value at the start of the axis; on a logarithmic axis, its base-10 logarithm.
    low: f64,
    /// The value at the end of the axis, in the same form as `low`.
    high: f64,
    /// The start and end coordinates of the axis.
    range: (f64, f64),
    kind: Kind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Linear,
    Logarithmic,
}

/// The approximate number of ticks on a linear axis.
const TICK_COUNT: f64 = 5.0;
/// Keeps a floating-point error from moving a value across a bound.
const TOLERANCE: f64 = 1e-9;

impl Scale {
    /// A linear scale from 0 to `max`, rounded up to a round number.
    pub fn from_zero(max: f64, range: (f64, f64)) -> Self {
        let max = if max.is_finite() && max > 0.0 { max } else { 1.0 };
        let step = round_step(max / TICK_COUNT);
        Self { low: 0.0, high: (max / step).ceil() * step, range, kind: Kind::Linear }
    }

    /// A linear scale from 0 to exactly `max`.
    pub fn from_zero_exact(max: f64, range: (f64, f64)) -> Self {
        Self { low: 0.0, high: max.max(f64::MIN_POSITIVE), range, kind: Kind::Linear }
    }

    /// A logarithmic scale between the powers of ten that enclose `min` and `max`. Non-positive values map to the
    /// start.
    pub fn logarithmic(min: f64, max: f64, range: (f64, f64)) -> Self {
        let low = if min > 0.0 { min.log10().floor() } else { 0.0 };
        let high = if max > 0.0 { max.log10().ceil() } else { 0.0 };
        Self { low, high: high.max(low + 1.0), range, kind: Kind::Logarithmic }
    }

    /// The coordinate of a value, clamped to the ends of the axis.
    pub fn coordinate(&self, value: f64) -> f64 {
        let value = match self.kind {
            Kind::Linear => value,
            Kind::Logarithmic if value > 0.0 => value.log10(),
            Kind::Logarithmic => self.low,
        };
        let fraction = ((value - self.low) / (self.high - self.low)).clamp(0.0, 1.0);
        let (begin, end) = self.range;
        begin + fraction * (end - begin)
    }

    /// The tick values of the axis.
    pub fn ticks(&self) -> Vec<f64> {
        match self.kind {
            Kind::Linear => {
                let step = round_step(self.high / TICK_COUNT);
                let step_count = (self.high / step + TOLERANCE) as usize;
                (0..=step_count).map(|index| index as f64 * step).collect()
            }
            Kind::Logarithmic => (self.low as i32..=self.high as i32).map(|exponent| 10f64.powi(exponent)).collect(),
        }
    }

    /// The start and end coordinates of the axis.
    pub fn range(&self) -> (f64, f64) {
        self.range
    }
}

/// Rounds `step` up to the next of 1, 2, 5, 10, 20…
fn round_step(step: f64) -> f64 {
    let magnitude = 10f64.powf(step.log10().floor());
    let factor = [1.0, 2.0, 5.0].into_iter().find(|factor| step <= factor * magnitude * (1.0 + TOLERANCE));
    factor.unwrap_or(10.0) * magnitude
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_linear_axis_ends_at_a_round_number() {
        let scale = Scale::from_zero(8.5, (0.0, 100.0));
        assert_eq!(scale.ticks(), [0.0, 2.0, 4.0, 6.0, 8.0, 10.0]);
        assert_eq!([scale.coordinate(0.0), scale.coordinate(5.0), scale.coordinate(10.0)], [0.0, 50.0, 100.0]);
        assert_eq!(Scale::from_zero(19_700.0, (0.0, 1.0)).ticks(), [0.0, 5000.0, 10_000.0, 15_000.0, 20_000.0]);
        assert_eq!(Scale::from_zero(5.0, (0.0, 1.0)).ticks(), [0.0, 1.0, 2.0, 3.0, 4.0, 5.0]);
    }

    #[test]
    fn axis_can_map_to_decreasing_coordinates() {
        let scale = Scale::from_zero(10.0, (200.0, 0.0));
        assert_eq!([scale.coordinate(0.0), scale.coordinate(10.0)], [200.0, 0.0]);
    }

    #[test]
    fn logarithmic_axis_spans_whole_powers_of_ten() {
        let scale = Scale::logarithmic(0.2, 168.0, (0.0, 400.0));
        assert_eq!(scale.ticks(), [0.1, 1.0, 10.0, 100.0, 1000.0]);
        assert_eq!([scale.coordinate(0.1), scale.coordinate(10.0), scale.coordinate(1000.0)], [0.0, 200.0, 400.0]);
        assert_eq!(Scale::logarithmic(1.0, 1.0, (0.0, 1.0)).ticks(), [1.0, 10.0]);
    }

    #[test]
    fn out_of_range_values_are_clamped() {
        let scale = Scale::from_zero(10.0, (0.0, 100.0));
        assert_eq!([scale.coordinate(-3.0), scale.coordinate(99.0)], [0.0, 100.0]);
        let scale = Scale::logarithmic(1.0, 10.0, (0.0, 100.0));
        assert_eq!([scale.coordinate(0.0), scale.coordinate(-1.0), scale.coordinate(1e9)], [0.0, 0.0, 100.0]);
        assert_eq!(Scale::from_zero(f64::NAN, (0.0, 1.0)).coordinate(0.5), 0.5);
        assert_eq!(Scale::from_zero_exact(0.0, (0.0, 1.0)).coordinate(0.0), 0.0);
    }
}
