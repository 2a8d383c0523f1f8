/**
 * The notation of the benchmark's rows. A `{name}` in any text stands for an input (inputs.ts), for an address or file of
 * the deployment, or for a field of an earlier JSON reply in the same row, such as `{ID}`.
 */
import type { RecordType } from 'dns-packet'

export interface HttpStep {
  kind: 'http'
  method: string
  path: string
  /** An object is sent as JSON. */
  body?: object | string
  /** The path of a file to send instead. */
  bodyFile?: string
  /** 200 unless given. */
  status?: number
  token?: string
  /** It goes to the server, and not to the client agent. */
  atServer?: true
  /** The response does not end, so it is timed until the expected text. */
  streams?: true
}

export interface DnsStep {
  kind: 'dns'
  name: string
  type: RecordType
  tcp?: true
}

export interface CommandStep {
  kind: 'command'
  /** The arguments, separated by spaces. */
  line: string
  /** Written to its working directory, which is new for each sample. An object is written as JSON. */
  files?: Record<string, object | string>
  /** 0 unless given. */
  exitCode?: number
}

export type Step = HttpStep | DnsStep | CommandStep

/** A write to what a row reads. */
export interface Change {
  write: HttpStep
  /** The next read must contain this. */
  shows?: string
  undo?: HttpStep
}

export interface Options {
  /** Tells rows of the same request apart. */
  note?: string
  /** Consul lacks the feature. */
  own?: true
  /** Its input is all data of a kind, so its time may grow with the data although its reply does not. */
  scans?: true
  /** Adds the row "after a write", which makes this change before each sample. */
  changedBy?: Change
  /** Steps that are not timed: once, before each sample, and after each. */
  setup?: Step[]
  before?: Step[]
  after?: Step[]
  /** Before each sample, all services in the client agent's configuration file get a new tag. */
  redefinesServices?: true
  /** Why the products' lists differ in length, which otherwise fails the row. */
  differs?: string
  /** It would disturb other rows, so it runs after them, and has no first use. */
  last?: true
}

export interface Row extends Options {
  name: string
  step: Step
  /** The reply must contain all of these. */
  expected: string[]
  /** It adds no operation, and so no first use: it repeats one after a write. */
  afterWrite?: true
  /** So many blocking queries wait for `write`, and the time is from the write to the last reply. */
  woken?: { watchers: number; write: HttpStep }
}

const http =
  (method: string) =>
  (path: string, body?: HttpStep['body'], more?: Partial<HttpStep>): HttpStep => ({
    kind: 'http',
    method,
    path,
    body,
    ...more,
  })

export const get = (path: string, more?: Partial<HttpStep>): HttpStep => http('GET')(path, undefined, more)
export const put = http('PUT')
export const post = http('POST')
export const del = http('DELETE')
export const dns = (name: string, type: RecordType = 'A', tcp?: true): DnsStep => ({ kind: 'dns', name, type, tcp })
export const consul = (line: string, files?: CommandStep['files'], exitCode?: number): CommandStep => ({
  kind: 'command',
  line,
  files,
  exitCode,
})

/** For a reply that summarizes, or that may lag behind the write. */
export const unseen = (change: Change): Change => ({ ...change, shows: undefined })

/**
 * @param expected what each reply must contain; empty for one that has only its status
 * @returns the row, and with `changedBy` also its twin
 */
export function row(step: Step, expected: string | string[], options: Options = {}): Row[] {
  const name = [titleOf(step), options.note].filter(Boolean).join(', ')
  const plain: Row = { ...options, name, step, expected: [expected].flat() }
  if (options.changedBy === undefined) return [plain]
  const { write, shows = '', undo } = options.changedBy
  const twin: Row = {
    ...plain,
    name: `${name}, after a write`,
    afterWrite: true,
    expected: [...plain.expected, shows],
    before: [...(options.before ?? []), write],
    after: [...(undo === undefined ? [] : [undo]), ...(options.after ?? [])],
  }
  return [plain, twin]
}

/** The row of a GET, with its twin if there is a change. */
export const read = (path: string, expected: string | string[], changedBy?: Change, options?: Options): Row[] =>
  row(get(path), expected, { ...options, changedBy })

/** The row of blocking queries that a change ends. */
export function watch(path: string, { write, shows = '' }: Change, watchers = 1): Row[] {
  const [plain] = row(get(path), shows, { note: watchers === 1 ? 'watched' : `watched ${watchers} times` })
  return [{ ...plain!, woken: { watchers, write } }]
}

/** Marks rows as features that Consul lacks. */
export const own = (...rows: Row[][]): Row[] => rows.flat().map((each) => ({ ...each, own: true }))

function titleOf(step: Step): string {
  if (step.kind === 'command') return `consul ${step.line}`
  if (step.kind === 'dns') return `DNS ${step.type} ${step.name}${step.tcp ? ', over TCP' : ''}`
  return `${step.method} ${step.path}${step.atServer ? ', at the server' : ''}`
}

/** Replaces each `{name}`. */
export function fill(text: string, values: Readonly<Record<string, unknown>>): string {
  return text.replace(/\{(\w+)\}/g, (_, name: string) => {
    if (values[name] === undefined) throw new Error(`{${name}} has no value`)
    return String(values[name])
  })
}
