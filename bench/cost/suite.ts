/** The parts of a run, each on clusters of its own. */
import { seededRandom } from '../../src/base/random.ts'
import { withAmendments } from './amendments.ts'
import { type Case, ContentDealer, casesOf } from './cases.ts'
import type { Role } from './cluster.ts'
import type { SeededIds } from './data.ts'
import { typicalInputs } from './examples.ts'
import type { Report } from './findings.ts'
import { LOADS, runLoad } from './loads.ts'
import type { Operation } from './operation.ts'
import { dnsOperations } from './protocols/dns.ts'
import { grpcOperations } from './protocols/grpc.ts'
import { httpOperations } from './protocols/http.ts'
import { rpcOperations } from './protocols/rpc.ts'
import { ReadBack } from './read-back.ts'
import { checkRetention, isKeyCase, SMALL_MEMORY_LIMIT_MB } from './retention.ts'
import { Search, type SearchOptions, type Totals } from './search.ts'
import { Session, type SessionOptions } from './session.ts'
import { valueAt } from './value.ts'

export interface SuiteOptions extends SearchOptions {
  checkout: string
  via: Role
  seed: number
  /** Repetitive contents for each text field. */
  contents: number
  /** Clusters that share the operations of a part. One of them uses the time in which another waits. */
  jobs: number
  /** Whether a case or load with this ID runs. */
  selects(id: string): boolean
  report: Report
  /** Called with the ID of each operation or load before it runs. */
  progress?(id: string): void
}

/** High enough that no request of the search is refused for it. */
const LARGE_MEMORY_LIMIT_MB = 4096
const NO_IDS: SeededIds = {
  sessions: [''],
  queries: [''],
  intentions: [''],
  policies: [''],
  roles: [''],
  bindingRule: '',
}

export function allOperations(ids = NO_IDS): Operation[] {
  const inputs = typicalInputs(ids)
  const declared = [...httpOperations(inputs), ...rpcOperations(inputs), ...grpcOperations(), ...dnsOperations()]
  return withAmendments(declared, ids)
}

interface Part {
  /** Precedes the IDs of its cases. */
  prefix: string
  includes(grown: Case): boolean
}

const SIZES: Part = { prefix: '', includes: () => true }
const RETENTION: Part = { prefix: 'retention ', includes: isKeyCase }
/** Over much data, a request can multiply its cost by the items of its outermost lists, and by its filter. */
const UNREADABLE: Part = {
  prefix: 'unreadable ',
  includes: ({ operation, path, name }) =>
    name === 'filter of or' ||
    (name === 'equal items' && operation.examples.some((each) => path.length <= 2 && valueAt(each, path))),
}

/** The selected cases, by operation. */
function selectCases(part: Part, operations: Operation[], { seed, contents, selects }: SuiteOptions): Case[][] {
  const dealer = new ContentDealer(seededRandom(seed), contents)
  return operations
    .map((operation) =>
      casesOf(operation, dealer)
        .map((grown) => ({ ...grown, id: part.prefix + grown.id }))
        .filter((grown) => part.includes(grown) && selects(grown.id)),
    )
    .filter((cases) => cases.length > 0)
}

export function listIds(options: SuiteOptions): string[] {
  const operations = allOperations()
  const cases = [SIZES, UNREADABLE, RETENTION].flatMap((part) => selectCases(part, operations, options).flat())
  return [...cases, ...LOADS.filter(({ id }) => options.selects(id))].map(({ id }) => id)
}

async function withSession(
  options: SuiteOptions,
  own: Pick<SessionOptions, 'memoryLimitMb' | 'unreadable'>,
  work: (session: Session) => Promise<void>,
): Promise<void> {
  const session = await Session.start({ checkout: options.checkout, via: options.via, ...own }, options.report)
  try {
    await work(session)
  } finally {
    await session.stop()
  }
}

export async function runSuite(options: SuiteOptions): Promise<Totals> {
  const totals: Totals = { cases: 0, accepted: 0, climbed: 0, skipped: 0, neverAccepted: [] }
  const declared = allOperations()

  /** @param start prepares a cluster, and returns what runs the cases of one operation on it */
  async function runPart(
    part: Part,
    memoryLimitMb: number,
    start: (session: Session, operations: Operation[]) => (cases: Case[]) => Promise<void>,
  ): Promise<void> {
    const count = selectCases(part, declared, options).length
    let next = 0
    const job = async (session: Session) => {
      const operations = allOperations(session.ids)
      // The largest first, so that no cluster idles while another finishes one.
      const selected = selectCases(part, operations, options).sort((a, b) => b.length - a.length)
      const run = start(session, operations)
      while (next < count) {
        const cases = selected[next++]!
        options.progress?.(part.prefix + cases[0]!.operation.id)
        await run(cases)
      }
    }
    const own = { memoryLimitMb, unreadable: part === UNREADABLE }
    await Promise.all(Array.from({ length: Math.min(options.jobs, count) }, () => withSession(options, own, job)))
  }

  for (const part of [SIZES, UNREADABLE]) {
    await runPart(part, LARGE_MEMORY_LIMIT_MB, (session, operations) => {
      // The other part has only a few cases of each operation, which may all be invalid.
      const expectsAcceptance = part === SIZES
      const search = new Search(session, new ReadBack(session, operations), { ...options, expectsAcceptance }, totals)
      return (cases) => search.run(cases)
    })
  }
  await runPart(RETENTION, SMALL_MEMORY_LIMIT_MB, (session) => (cases) => {
    totals.cases += cases.length
    return checkRetention(session, cases)
  })
  const loads = LOADS.filter(({ id }) => options.selects(id))
  if (loads.length === 0) return totals
  await withSession(options, { memoryLimitMb: SMALL_MEMORY_LIMIT_MB }, async (session) => {
    for (const load of loads) {
      options.progress?.(load.id)
      await runLoad(session, load, options.climbs)
      totals.cases += 1
    }
  })
  return totals
}
