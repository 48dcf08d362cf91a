//! Runs with the file operations that they pass, for a short crash at each of those in turn.
//!
//! The files after a crash depend on the operation that it follows, and programs have few kinds of
//! them. So all kinds are tried, many in one run, whether they are rare or not.

use std::collections::BTreeMap;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use sealed::events::Kind;
use serde::{Deserialize, Serialize};

use super::merge::join_maps;
use super::trial::Trial;

/// Most runs that are kept.
const ROUTES_MAX: usize = 48;
/// Most crashes in one run.
const CRASHES_MAX: usize = 12;
/// Seconds that the crashes add to a run.
const CRASHES_COST: f64 = 2.0;
/// A rename gets so many times the crashes of another operation, because it commits a task.
const RENAME_WEIGHT: f64 = 2.5;

/// A pattern of file operations in a run.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Stop {
    /// The key of its site.
    pub(super) key: String,
    pub(super) kind: Kind,
    pub(super) name: String,
    /// The times of its first and its last event, in nanoseconds.
    pub(super) first: u64,
    pub(super) last: u64,
}

/// A run that can be repeated.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Route {
    pub(super) trial: Trial,
    pub(super) seed: u64,
    /// Its duration in seconds.
    pub(super) took: f64,
    pub(super) stops: Vec<Stop>,
}

/// The runs, and the number of crashes at each site so far.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Routes {
    routes: Vec<Route>,
    crashes: BTreeMap<String, f64>,
}

impl Routes {
    /// 1 for a site without a crash so far, and much less with each.
    fn promise(&self, stop: &Stop) -> f64 {
        let weight = if stop.kind == Kind::Rename { RENAME_WEIGHT } else { 1.0 };
        (1.0 + self.crashes.get(&stop.key).copied().unwrap_or(0.0) / weight).powi(-3)
    }

    /// The promise of the stops that one run can try, for each second of it.
    fn worth(&self, route: &Route) -> f64 {
        let mut promises = Vec::from_iter(route.stops.iter().map(|stop| self.promise(stop)));
        promises.sort_by(|one, other| other.total_cmp(one));
        promises.iter().take(CRASHES_MAX).sum::<f64>() / (route.took + CRASHES_COST)
    }

    pub(super) fn add(&mut self, route: Route) {
        self.routes.extend((!route.stops.is_empty()).then_some(route));
        if self.routes.len() > ROUTES_MAX {
            let worths =
                (0..).zip(&self.routes).map(|(position, route)| (position, self.worth(route)));
            let least = worths.min_by(|one, other| one.1.total_cmp(&other.1));
            self.routes.remove(least.map_or(0, |(position, _)| position));
        }
    }

    pub(super) fn forget(&mut self, seed: u64) {
        self.routes.retain(|route| route.seed != seed);
    }

    pub(super) fn join(&mut self, other: Routes) {
        join_maps(&mut self.crashes, other.crashes, |own, other| *own = own.max(other));
        for route in other.routes {
            if !self
                .routes
                .iter()
                .any(|known| known.seed == route.seed && known.trial == route.trial)
            {
                self.add(route);
            }
        }
    }

    /// Draws one of the best routes that fit, with the stops to try. Also
    /// tells whether one of them has had no crash.
    pub(super) fn draw(
        &self,
        fits: impl Fn(&Trial) -> bool,
        rng: &mut ChaCha8Rng,
    ) -> Option<(Route, bool)> {
        let open = self.routes.iter().filter(|route| fits(&route.trial));
        let drawn = open.map(|route| (route, self.worth(route) * rng.random_range(0.5..1.0)));
        let (route, _) = drawn.max_by(|one, other| one.1.total_cmp(&other.1))?;
        let mut stops = Vec::from_iter(
            route.stops.iter().map(|stop| (stop, self.promise(stop) * rng.random_range(0.5..1.0))),
        );
        stops.sort_by(|one, other| other.1.total_cmp(&one.1));
        let stops =
            Vec::from_iter(stops.into_iter().take(CRASHES_MAX).map(|(stop, _)| stop.clone()));
        let has_new = stops.iter().any(|stop| !self.has_crashed(&stop.key));
        Some((Route { stops, trial: route.trial.clone(), ..*route }, has_new))
    }

    pub(super) fn has_crashed(&self, key: &str) -> bool {
        self.crashes.get(key).is_some_and(|crashes| *crashes > 0.5)
    }

    /// Adds to the number of crashes at a site.
    pub(super) fn count(&mut self, key: &str, crashes: f64) {
        *self.crashes.entry(key.to_owned()).or_default() += crashes;
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand::SeedableRng;

    use super::*;

    #[test]
    fn every_file_operation_gets_a_crash_before_any_gets_a_second() {
        let stop = |number: usize| Stop {
            key: number.to_string(),
            kind: Kind::Sync,
            name: String::new(),
            first: 0,
            last: 0,
        };
        let mut routes = Routes::default();
        for numbers in [0..24, 12..36] {
            routes.add(Route {
                trial: Trial::default(),
                seed: 1,
                took: 1.0,
                stops: numbers.map(stop).collect(),
            });
        }
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let mut tried = BTreeSet::new();
        while let Some((route, true)) = routes.draw(|_| true, &mut rng) {
            for Stop { key, .. } in route.stops {
                routes.count(&key, 1.0);
                tried.insert(key);
            }
        }
        assert_eq!(tried.len(), 36);
        assert!(routes.crashes.values().sum::<f64>() <= 48.0);
    }
}
