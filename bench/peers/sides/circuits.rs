//! DBSP as a side: `circuits WORK STEP WARM_UP MEASURED` feeds two files of JSON Lines to a work's circuit,
//! STEP events at a time. It prints the processor time of the second file in nanoseconds, and then the final rows.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader, BufWriter, Write, stdout};

use dbsp::operator::Update;
use dbsp::typed_batch::SpineSnapshot;
use dbsp::utils::Tup2;
use dbsp::{DBData, DBSPHandle, IndexedZSetReader, OrdIndexedZSet, OutputHandle, Runtime};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

#[global_allocator]
static ALLOCATOR: dbsp::mimalloc::MiMalloc = dbsp::mimalloc::MiMalloc;

/// One worker exchanges no rows.
const WORKERS: usize = 1;
const DAY_MS: i64 = 86_400_000;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

struct Job<'a> {
    step: usize,
    files: [&'a str; 2],
}

fn main() -> Result<()> {
    let args: Vec<String> = std::env::args().collect();
    let [_, work, step, warm_up, measured] = &args[..] else {
        return Err("usage: circuits WORK STEP WARM_UP MEASURED".into());
    };
    let job = Job { step: step.parse()?, files: [warm_up, measured] };
    let rows = match work.as_str() {
        "join" => join(job)?,
        "totals" => totals(job)?,
        "q15" => q15(job)?,
        _ => return Err(format!("no circuit for {work}").into()),
    };
    let mut out = BufWriter::new(stdout());
    for row in rows {
        writeln!(out, "{row}")?;
    }
    Ok(out.flush()?)
}

impl Job<'_> {
    /// Runs the circuit, prints its time, and returns the final rows. `feed` gives it the events of a step.
    fn run<E: DeserializeOwned, K: DBData, V: DBData>(
        self,
        mut circuit: DBSPHandle,
        output: OutputHandle<SpineSnapshot<OrdIndexedZSet<K, V>>>,
        mut feed: impl FnMut(&[E]),
    ) -> Result<Vec<(K, V)>> {
        let mut changes = Vec::new();
        let mut events = Vec::new();
        let mut line = String::new();
        let mut began = 0;
        for path in self.files {
            began = processor_ns();
            let mut file = BufReader::with_capacity(1 << 20, File::open(path)?);
            while file.read_line(&mut line)? > 0 {
                events.push(serde_json::from_str(&line)?);
                line.clear();
                if events.len() == self.step || file.fill_buf()?.is_empty() {
                    feed(&events);
                    events.clear();
                    circuit.transaction()?;
                    changes.extend(output.take_from_all());
                }
            }
        }
        println!("{}", processor_ns() - began);
        let table = SpineSnapshot::<OrdIndexedZSet<K, V>>::concat(&changes).consolidate();
        let row = |(key, value, weight)| match weight {
            1 => Ok((key, value)),
            _ => Err(format!("the row of {key:?} has the weight {weight}").into()),
        };
        table.iter().map(row).collect()
    }
}

/// The circuit of works/engines/join.yaml.
fn join(job: Job) -> Result<Vec<Value>> {
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct Change {
        order: Option<i64>,
        customer: i64,
        amount: i64,
        region: i64,
        deleted: bool,
    }
    fn update<V: DBData>(change: &Change, value: V) -> Update<V, ()> {
        if change.deleted { Update::Delete } else { Update::Insert(value) }
    }
    let (circuit, (mut orders, mut customers, output)) = Runtime::init_circuit(WORKERS, |c| {
        let (orders, order_input) = c.add_input_map::<i64, Tup2<i64, i64>, (), _>(|_, _| {});
        let (customers, customer_input) = c.add_input_map::<i64, i64, (), _>(|_, _| {});
        let sums = orders
            .map_index(|(_, &Tup2(customer, amount))| (customer, amount))
            .join_index(&customers, |_, &amount, &region| Some((region, amount)))
            .aggregate_linear_postprocess(|&amount| Tup2(1i64, amount), |sums| sums);
        Ok((order_input, customer_input, sums.accumulate_output()))
    })?;
    let rows = job.run(circuit, output, |changes: &[Change]| {
        let mut of_orders = Vec::with_capacity(changes.len());
        let mut of_customers = Vec::new();
        for c in changes {
            match c.order {
                Some(order) => of_orders.push(Tup2(order, update(c, Tup2(c.customer, c.amount)))),
                None => of_customers.push(Tup2(c.customer, update(c, c.region))),
            }
        }
        orders.append(&mut of_orders);
        customers.append(&mut of_customers);
    })?;
    Ok(rows.iter().map(|(region, Tup2(n, total))| json!({"region": region, "n": n, "total": total})).collect())
}

/// The circuit of works/engines/totals.yaml.
fn totals(job: Job) -> Result<Vec<Value>> {
    #[derive(Deserialize)]
    struct Bid {
        bidder: i64,
        price: i64,
    }
    let (circuit, (input, output)) = Runtime::init_circuit(WORKERS, |c| {
        let (prices, input) = c.add_input_indexed_zset::<i64, i64>();
        let sums = prices.aggregate_linear_postprocess(|&price| Tup2(1i64, price), |sums| sums);
        Ok((input, sums.accumulate_output()))
    })?;
    let rows = job.run(circuit, output, |bids: &[Bid]| {
        input.append(&mut bids.iter().map(|b| Tup2(b.bidder, Tup2(b.price, 1))).collect());
    })?;
    Ok(rows.iter().map(|(bidder, Tup2(n, total))| json!({"bidder": bidder, "bids": n, "total": total})).collect())
}

/// The circuit of works/nexmark/q15.yaml. It has a row for each day and count.
fn q15(job: Job) -> Result<Vec<Value>> {
    const COUNTED: [&str; 3] = ["bids", "bidders", "auctions"];
    const BANDS: [&str; 4] = ["", "low_", "mid_", "high_"];
    /// The day, and indexes into COUNTED and BANDS.
    type Count = Tup2<i32, Tup2<u8, u8>>;
    fn any_band((&Tup2(day, Tup2(counted, _)), &id): (&Count, &i64)) -> (Count, i64) {
        (Tup2(day, Tup2(counted, 0)), id)
    }
    #[derive(Deserialize)]
    struct Bid {
        auction: i64,
        bidder: i64,
        price: i64,
        #[serde(rename = "dateTime")]
        time_ms: i64,
    }
    let (circuit, (bid_input, id_input, output)) = Runtime::init_circuit(WORKERS, |c| {
        let (bids, bid_input) = c.add_input_indexed_zset::<Count, i64>();
        let (ids, id_input) = c.add_input_indexed_zset::<Count, i64>();
        let ids = ids.distinct();
        let counts = bids
            .sum([&bids.map_index(any_band), &ids, &ids.map_index(any_band).distinct()])
            .aggregate_linear_postprocess(|_| 1i64, |n| n);
        Ok((bid_input, id_input, counts.accumulate_output()))
    })?;
    let counts = job.run(circuit, output, |bids: &[Bid]| {
        let row = |b: &Bid, counted, id| {
            let band = 1 + u8::from(b.price >= 10_000) + u8::from(b.price >= 1_000_000);
            Tup2(Tup2((b.time_ms / DAY_MS) as i32, Tup2(counted, band)), Tup2(id, 1))
        };
        bid_input.append(&mut bids.iter().map(|b| row(b, 0, 0)).collect());
        id_input.append(&mut bids.iter().flat_map(|b| [row(b, 1, b.bidder), row(b, 2, b.auction)]).collect());
    })?;
    let mut days = BTreeMap::new();
    for (Tup2(day, Tup2(counted, band)), n) in counts {
        let row = days.entry(day).or_insert_with(|| json!({"date": date(day)}));
        row[[BANDS[band as usize], COUNTED[counted as usize]].concat()] = json!(n);
    }
    Ok(days.into_values().collect())
}

/// Formats a day since 1970.
fn date(day: i32) -> String {
    // SAFETY: gmtime fails only for years beyond i32, and no other thread calls it.
    let t = unsafe { *libc::gmtime(&(i64::from(day) * DAY_MS / 1000)) };
    format!("{}-{:02}-{:02}", t.tm_year + 1900, t.tm_mon + 1, t.tm_mday)
}

/// Returns the user and system time of all threads, which include those that merge state.
fn processor_ns() -> i64 {
    let mut t = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: t outlives the call.
    unsafe { libc::clock_gettime(libc::CLOCK_PROCESS_CPUTIME_ID, &mut t) };
    t.tv_sec * 1_000_000_000 + t.tv_nsec
}
