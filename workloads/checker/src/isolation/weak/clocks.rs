//! Vector clocks over chains: for each transaction, the number of its predecessors in each chain.
//!
//! A chain is a sequence of transactions in which each is a predecessor of the next: those of a
//! process, followed by those of a later process whose first transaction knew the end of the chain.
//! Clocks therefore stay short when processes crash and others take over.

/// A vector clock: the number of predecessors in each chain; missing chains count 0.
pub(super) type Clock = Vec<u32>;

/// The number of predecessors in a chain.
pub(super) fn predecessor_count(clock: &[u32], chain: u32) -> u32 {
    clock.get(chain as usize).copied().unwrap_or_default()
}

/// Merges another clock into this one.
pub(super) fn join(clock: &mut Clock, other: &[u32]) {
    if clock.len() < other.len() {
        clock.resize(other.len(), 0);
    }
    for (mine, theirs) in clock.iter_mut().zip(other) {
        *mine = (*mine).max(*theirs);
    }
}

/// The chains so far.
#[derive(Default)]
pub(super) struct Chains {
    /// For each chain its length, and whether another process may continue it.
    chains: Vec<(u32, bool)>,
}

impl Chains {
    /// Assigns a place (chain and position) to a transaction with this clock. `after` is the place
    /// of the previous one in its process; `last` says whether it is the last of its process.
    pub(super) fn assign_place(
        &mut self,
        clock: &[u32],
        after: Option<(u32, u32)>,
        last: bool,
    ) -> (u32, u32) {
        let own = after.filter(|&(chain, position)| self.chains[chain as usize].0 == position + 1);
        let chain = own.map(|(chain, _)| chain).or_else(|| {
            let free = |chain: &u32| {
                let (length, free) = self.chains[*chain as usize];
                free && predecessor_count(clock, *chain) == length
            };
            (0..self.chains.len() as u32).find(free)
        });
        let chain = chain.unwrap_or_else(|| {
            self.chains.push((0, false));
            self.chains.len() as u32 - 1
        });
        let (length, free) = &mut self.chains[chain as usize];
        *length += 1;
        *free = last;
        (chain, *length - 1)
    }
}

/// Reference-counted vector clocks, which are stored only as long as they are needed.
pub(super) struct Clocks {
    kept: Vec<Option<Clock>>,
    uses: Vec<u32>,
    spare: Vec<Clock>,
    bytes: usize,
}

impl Clocks {
    /// `uses` has the number of uses of each clock.
    pub(super) fn new(uses: Vec<u32>) -> Self {
        let bytes = uses.len() * 28;
        Self { kept: uses.iter().map(|_| None).collect(), uses, spare: Vec::new(), bytes }
    }

    /// A clock of zeros.
    pub(super) fn zero_clock(&mut self) -> Clock {
        let mut clock = self.spare.pop().unwrap_or_default();
        self.bytes -= clock.capacity() * 4;
        clock.clear();
        clock
    }

    /// The clock of a transaction, if it is kept.
    pub(super) fn get(&self, transaction: u32) -> Option<&[u32]> {
        self.kept[transaction as usize].as_deref()
    }

    /// Stores a clock, if it will be used.
    pub(super) fn store_if_needed(&mut self, transaction: u32, clock: Clock) {
        self.bytes += clock.capacity() * 4;
        match self.uses[transaction as usize] {
            0 => self.spare.push(clock),
            _ => self.kept[transaction as usize] = Some(clock),
        }
    }

    /// Releases one use of a clock.
    pub(super) fn release(&mut self, transaction: u32) {
        let uses = &mut self.uses[transaction as usize];
        *uses -= 1;
        if *uses == 0
            && let Some(clock) = self.kept[transaction as usize].take()
        {
            self.spare.push(clock);
        }
    }

    /// Memory in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }
}
