/** Separates the work of each storm from the servers' background work and from the generator's, per agent. */
import type { Table } from '../table/report.ts'
import { BACKGROUND_COUNTS, type Count, type Counts, OWN_COUNTS, SLOW_HANDSHAKE_MS } from './counts.ts'
import type { Figures, RepeatedWork } from './meter.ts'
import { marked, type Run, scenarioOf, titleOf } from './report.ts'

/** By how much a storm's work per agent may grow with the datacenter. */
const GROWTH_MAX = 1.3
/** How often an agent may ask for the same connection or view. */
const REPETITIONS_MAX = 1.3
/** The scenario that has only background work. */
const BACKGROUND = 'steady'
const OWN = Object.keys(OWN_COUNTS) as Count[]
const OTHER = Object.keys(BACKGROUND_COUNTS) as Count[]

interface Measured {
  id: string
  title: string
  figures: Figures
}

function measured({ rows }: Run, alsoId?: string): Measured[] {
  return rows.flatMap((row) => {
    const { id, title, isStorm } = scenarioOf(row)
    return (isStorm || id === alsoId) && row.figures && row.error === undefined
      ? { id, title, figures: row.figures }
      : []
  })
}

/** The servers' CPU time per agent, less what they use in as much time without a storm; undefined if that is unknown. */
function ownCpuMs({ rows, agents }: Run, { cpuSeconds, seconds }: Figures): number | undefined {
  const steady = rows.find(({ id }) => id === BACKGROUND)?.figures
  return steady && (1000 * (cpuSeconds - (steady.cpuSeconds / steady.seconds) * seconds)) / agents
}

export function stormTables(run: Run): Table[] {
  if (measured(run).length === 0) return []
  const perAgent = (value: number) => (value / run.agents).toFixed(value < 100 * run.agents ? 2 : 0)
  const own = measured(run).map(({ title, figures }) => [
    title,
    ...OWN.map((name) => perAgent(figures.counts[name])),
    perAgent(figures.allocatedBytes / 1000),
    perAgent(1000 * figures.cpuSeconds),
    ownCpuMs(run, figures)?.toFixed(2) ?? `needs ${BACKGROUND}`,
    perAgent(1000 * figures.generatorCpuSeconds),
  ])
  const background = measured(run, BACKGROUND).map(({ title, figures }) => [
    title,
    ...OTHER.map((name) => String(figures.counts[name])),
    String(figures.fullCollections),
  ])
  const cpu = ['allocated, kB', 'CPU, ms', 'less background', 'generator CPU, ms']
  return [
    [[`${titleOf(run)}: per agent`, ...Object.values(OWN_COUNTS), ...cpu], ...own],
    [['background work meanwhile, in all', ...Object.values(BACKGROUND_COUNTS), 'full collections'], ...background],
    repetitionTable(run),
  ]
}

function repetitionTable(run: Run): Table {
  const ratio = (asked: number, needed: number) =>
    needed === 0 ? '' : marked((asked / needed).toFixed(2), asked / needed > REPETITIONS_MAX)
  const ratios = (work: RepeatedWork | undefined) =>
    work ? [ratio(work.dials, work.neededConnections), ratio(work.subscriptions, work.neededViews)] : ['', '']
  const lost = (count: number | undefined) => (count === undefined ? '' : marked(String(count), count > 0))
  const lines = measured(run).map(({ title, figures: { counts, realWork, losses } }) => [
    title,
    String(counts.slowHandshakes),
    ...ratios(repeatedWork(counts)),
    ...ratios(realWork),
    lost(losses?.sessions),
    lost(losses?.leases),
  ])
  const asked = ['dials per connection', 'subscriptions per view', 'real agents: dials', 'subscriptions']
  const slow = `handshakes over ${SLOW_HANDSHAKE_MS / 1000} s`
  return [[`repeated work (≤ ${REPETITIONS_MAX})`, slow, ...asked, 'lost sessions', 'lost leases'], ...lines]
}

/** A blocking query in place of a subscription counts as one. */
export function repeatedWork(counts: Counts): RepeatedWork {
  const { rpcDials, streamDials, neededConnections, subscriptions, fallbackReads, neededViews } = counts
  return { dials: rpcDials + streamDials, neededConnections, subscriptions: subscriptions + fallbackReads, neededViews }
}

export function stormGrowthTable(large: Run, small: Run): Table {
  const ratio = (a = 0, b = 0) => (b > 0 ? marked((a / b).toFixed(2), a / b > GROWTH_MAX) : '')
  const lines = measured(large).flatMap(({ id, title, figures: a }) => {
    const b = measured(small).find((each) => each.id === id)?.figures
    if (b === undefined) return []
    const counts = OWN.map((name) => ratio(a.counts[name] / large.agents, b.counts[name] / small.agents))
    return [[title, ...counts, ratio(ownCpuMs(large, a), ownCpuMs(small, b))]]
  })
  const title = `${large.product}, ${large.agents} ÷ ${small.agents} agents, per agent (≤ ${GROWTH_MAX})`
  return [[title, ...Object.values(OWN_COUNTS), 'CPU less background'], ...lines]
}
