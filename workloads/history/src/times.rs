//! Times of events, in the forms that programs write.
//!
//! All numbers of a file have one unit. They count nanoseconds unless one has a fraction; then they
//! count seconds, or a smaller unit if seconds would not fit. So the unit can change while a file is
//! read, and whoever keeps earlier times must [`rescale`] them.

use super::{Float, Value};

/// The units of a file with fractions in nanoseconds, in the order in which they are tried.
const UNITS: [u64; 4] = [1_000_000_000, 1_000_000, 1_000, 1];

/// Times of day that are further apart may lie on both sides of midnight.
const HALF_DAY: u64 = 12 * 3_600 * 1_000_000_000;

/// A form of times. Those of different forms cannot be compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Form {
    Number,
    Date,
    TimeOfDay,
}

/// The times of the events so far.
#[derive(Debug)]
pub(super) struct Times {
    /// Whether each event had a time.
    pub(super) are_complete: bool,
    /// The first time that could not be read, or has another form than those before it.
    unreadable: Option<(Value, &'static str)>,
    form: Option<Form>,
    has_fractions: bool,
    /// The unit of numbers in nanoseconds.
    unit: u64,
    /// The whole part of the greatest number.
    greatest: u64,
    latest: u64,
    /// Whether a time is before that of an earlier line.
    go_back: bool,
    /// The earliest and the latest time without a date.
    day: (u64, u64),
    /// The first time without a date that may belong to another day than the earlier ones.
    pub(super) of_unclear_day: Option<Value>,
}

impl Default for Times {
    fn default() -> Self {
        Times {
            are_complete: true,
            unreadable: None,
            form: None,
            has_fractions: false,
            unit: 1,
            greatest: 0,
            latest: 0,
            go_back: false,
            day: (u64::MAX, 0),
            of_unclear_day: None,
        }
    }
}

/// Corrects a time that was read while the [unit](super::EventReader::unit_of_time) of its file
/// seemed to be `old`.
pub fn rescale(time: u64, old: u64, new: u64) -> u64 {
    let time = u128::from(time) * u128::from(new) / u128::from(old.max(1));
    u64::try_from(time).unwrap_or(u64::MAX)
}

impl Times {
    /// The unit of numbers in nanoseconds.
    pub(super) fn unit(&self) -> u64 {
        self.unit
    }

    /// The time of an event in nanoseconds. None if it is unknown, which Jepsen writes as -1.
    pub(super) fn read(&mut self, time: Option<&Value>) -> Option<u64> {
        let read = time.and_then(|time| self.nanoseconds(time));
        self.note_time(read)
    }

    /// Like `read`, for a time whose unit is known.
    pub(super) fn read_with_unit(&mut self, time: &Value, unit: u64) -> Option<u64> {
        match parts(time) {
            Some((whole, fraction)) => self.note_time(scaled(whole, fraction, unit)),
            None => self.read(Some(time)),
        }
    }

    fn note_time(&mut self, time: Option<u64>) -> Option<u64> {
        self.are_complete &= time.is_some();
        self.go_back |= time.is_some_and(|time| time < self.latest);
        self.latest = time.unwrap_or(self.latest);
        time
    }

    fn nanoseconds(&mut self, time: &Value) -> Option<u64> {
        let read = match time {
            Value::Text(text) => match text.parse() {
                Ok(number @ (Value::Int(_) | Value::Float(_))) => return self.nanoseconds(&number),
                _ => date(text.trim()),
            },
            Value::List(_) | Value::Map(_) => None,
            _ => return parts(time).and_then(|(whole, fraction)| self.number(whole, fraction)),
        };
        let read =
            read.and_then(|(read, form)| Some((scaled(read.try_into().ok()?, None, 1)?, form)));
        let Some((read, form)) = read else {
            self.unreadable.get_or_insert_with(|| (time.clone(), "cannot be read"));
            return None;
        };
        if !self.has_form(form, || time.clone()) {
            return None;
        }
        if form == Form::TimeOfDay {
            self.day = (self.day.0.min(read), self.day.1.max(read));
            if self.day.1 - self.day.0 > HALF_DAY {
                self.of_unclear_day.get_or_insert_with(|| time.clone());
            }
        }
        Some(read)
    }

    #[inline]
    fn number(&mut self, whole: u64, fraction: Option<f64>) -> Option<u64> {
        if (whole > 0 || fraction.is_some()) && !self.has_form(Form::Number, || whole.into()) {
            return None;
        }
        self.greatest = self.greatest.max(whole);
        self.has_fractions |= fraction.is_some();
        if self.has_fractions {
            let fits = |unit: &u64| scaled(self.greatest, Some(1.0), *unit).is_some();
            let unit = UNITS.into_iter().find(fits).unwrap_or(1);
            if unit != self.unit {
                self.latest = rescale(self.latest, self.unit, unit);
                self.unit = unit;
            }
        }
        scaled(whole, fraction, self.unit)
    }

    /// Whether a time has the form of the first one.
    #[inline]
    fn has_form(&mut self, form: Form, time: impl FnOnce() -> Value) -> bool {
        let is_same = *self.form.get_or_insert(form) == form;
        if !is_same {
            self.unreadable.get_or_insert_with(|| (time(), "has another form than the first"));
        }
        is_same
    }

    /// A note about times that could not be read, or are missing.
    pub(super) fn note(&self) -> Option<String> {
        if self.unreadable.is_none() && self.go_back && !self.are_complete {
            let note =
                "times go back, and some events have none: only the order of the lines counts";
            return Some(note.to_owned());
        }
        let (time, flaw) = self.unreadable.as_ref()?;
        Some(format!("the time {time} {flaw}: only the order of the lines counts"))
    }
}

/// The whole part of a number that can be a time, and its fraction if it is written with one.
fn parts(time: &Value) -> Option<(u64, Option<f64>)> {
    match *time {
        Value::Int(time) => Some((u64::try_from(time).ok()?, None)),
        Value::Float(Float(time)) if (0.0..i64::MAX as f64).contains(&time) => {
            Some((time as u64, Some(time.fract())))
        }
        _ => None,
    }
}

/// A number of units in nanoseconds. None if JSON lines with it could not be read again.
#[inline]
fn scaled(whole: u64, fraction: Option<f64>, unit: u64) -> Option<u64> {
    let rest = fraction.map_or(0, |fraction| (fraction * unit as f64).round() as u64);
    whole.checked_mul(unit)?.checked_add(rest).filter(|&time| time <= i64::MAX as u64)
}

/// A date or a time of day in nanoseconds. Without a time zone, it is in UTC.
fn date(text: &str) -> Option<(i128, Form)> {
    // Go adds the name of the time zone, and the reading of the monotonic clock.
    const GO: &str = "%Y-%m-%d %H:%M:%S%.f %z";
    let of_go = || {
        let words: Vec<&str> = text.split(' ').take(3).collect();
        jiff::Timestamp::strptime(GO, words.join(" ")).ok()
    };
    let local = || {
        text.parse::<jiff::civil::DateTime>().ok()?.to_zoned_datetime(jiff::tz::TimeZone::UTC).ok()
    };
    let time = text
        .parse::<jiff::Timestamp>()
        .ok()
        .or_else(|| Some(local()?.timestamp()))
        .or_else(|| Some(jiff::fmt::rfc2822::parse(text).ok()?.timestamp()))
        .or_else(of_go);
    match time {
        Some(time) => Some((time.as_nanosecond(), Form::Date)),
        None => {
            let time: jiff::civil::Time = text.parse().ok()?;
            Some((time.duration_since(jiff::civil::Time::midnight()).as_nanos(), Form::TimeOfDay))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_have_many_forms() {
        for (text, time) in [
            ("17", Some(17)),
            ("-1", None),
            ("0.25", Some(250_000_000)),
            ("1e300", None),
            ("18446744073709551615", None),
            (r#""2025-03-04T05:06:07.5Z""#, Some(1_741_064_767_500_000_000)),
            // Milliseconds since 1970.
            ("1741064767500.0", Some(1_741_064_767_500_000_000)),
            (r#""17""#, Some(17)),
            (r#""2025-03-04 05:06:07,5""#, Some(1_741_064_767_500_000_000)),
            (r#""2025-03-04T06:06:07.5+0100""#, Some(1_741_064_767_500_000_000)),
            (r#""2025-03-04 05:06:07.5 +0000 UTC m=+0.01""#, Some(1_741_064_767_500_000_000)),
            (r#""Tue, 04 Mar 2025 05:06:07 GMT""#, Some(1_741_064_767_000_000_000)),
            (r#""00:00:01.5""#, Some(1_500_000_000)),
            (r#""soon""#, None),
            ("null", None),
        ] {
            assert_eq!(Times::default().read(Some(&text.parse().unwrap())), time, "{text}");
        }
    }
}
