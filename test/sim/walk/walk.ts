/** One run of a plan: what its steps and judges share. The first finding ends it. */
import type { Instant, Millis } from '../../../src/base/text/units.ts'
import { BOUNDS_MS } from './bounds.ts'
import { Deadlines } from './deadlines.ts'
import { type Driver, type Enrollment, NO_REPLY, type Reply } from './driver.ts'
import { type Agent, Model } from './model.ts'
import type { Plan } from './plan.ts'
import { Presence } from './presence.ts'

export interface Finding {
  /** The judge's name. Shrinking keeps it. */
  kind: string
  detail: string
}

export interface RunOptions {
  /** Receives the steps, and the judges' complaints while the cluster settles. */
  print?: ((line: string) => void) | undefined
  /** Also prints the agents' logs. */
  hasLogs?: boolean | undefined
  /** The run is only recorded, for a comparison. It goes on when a judge objects. */
  isReference?: boolean
}

/** A request has failed, which is a finding only once the cluster must have settled. */
export class Unanswered extends Error {}

export const READ_TIMEOUT_MS: Millis = 2000
/** Outlasts any failover. */
const WRITE_TIMEOUT_MS: Millis = 20_000

export const seconds = (ms: number) => (ms / 1000).toFixed(1)

export class Walk {
  readonly plan: Plan
  readonly driver: Driver
  readonly model: Model
  readonly deadlines: Deadlines
  readonly options: RunOptions
  readonly presence = new Presence(() => this.now)
  /** What the plan's features add to an agent's configuration. */
  readonly settings: ((agent: Agent) => object)[] = []
  /** By name. Each returns its complaint, if the cluster differs from the model. */
  readonly judges = new Map<string, Judge>()
  /** What the plan's features must forget at the moment at which the servers lose all data. */
  readonly onWipe: (() => void)[] = []
  /** What the plan's features must do again when the servers have lost all data. */
  readonly afterWipe: (() => Promise<unknown>)[] = []
  /** One for each application with a blocking query. */
  readonly watches: { restart(): void }[] = []
  /** The tokens of least privilege, by the service or agent that holds them. The others use the management token. */
  readonly tokens = new Map<string, string>()
  enrollmentOf: ((agent: Agent) => Enrollment) | undefined
  /** The name of the step that is under way. */
  step: string | undefined
  isOver = false
  readonly #end = Promise.withResolvers<Finding | undefined>()
  readonly outcome = this.#end.promise

  constructor(plan: Plan, driver: Driver, options: RunOptions) {
    this.plan = plan
    this.driver = driver
    this.options = options
    this.model = new Model(plan, driver.network)
    this.deadlines = new Deadlines(this.model, () => this.now)
  }

  get now(): Instant {
    return this.driver.now()
  }

  /** The reachable server that has been a member for longest. */
  get server(): Agent | undefined {
    return this.model.reachable('server').sort((a, b) => a.readyAt - b.readyAt)[0]
  }

  note(text: string): void {
    if (!this.isOver) this.options.print?.(`${(this.now / 1000).toFixed(3).padStart(8)} ${text}`)
  }

  end(finding?: Finding): void {
    this.isOver = true
    this.#end.resolve(finding)
  }

  fail(kind: string, detail: string): void {
    if (this.options.isReference) this.note(`  ${kind}: ${detail}`)
    else this.#abort(kind, detail)
  }

  #abort(kind: string, detail: string): void {
    this.end({ kind, detail: `${detail} (at ${seconds(this.now)} s)` })
  }

  readonly onError = (error: unknown): void => {
    if (error instanceof Unanswered) this.#abort('request', error.message)
    else this.#abort('exception', String(error instanceof Error ? error.stack : error).replace(/\s+/g, ' '))
  }

  /** After the servers' indexes have gone back, a blocking query waits for its timeout, as with Consul. */
  restartWatches(): void {
    for (const watch of this.watches) watch.restart()
  }

  /** Repeats a task beside the steps, with a pause after each run. */
  repeat(pauseMs: Millis, task: () => Promise<unknown>): void {
    const loop = async () => {
      for (; !this.isOver; await this.driver.sleep(pauseMs)) await task()
    }
    loop().catch(this.onError)
  }

  /** @param request such as "PUT /v1/kv/a" */
  async send(
    at: Agent | undefined,
    request: string,
    content: object | string = '',
    { timeoutMs = WRITE_TIMEOUT_MS, token }: { timeoutMs?: Millis; token?: string | undefined } = {},
  ): Promise<Reply> {
    const [method, path] = request.split(' ') as [string, string]
    const body = typeof content === 'string' || content instanceof Uint8Array ? content : JSON.stringify(content)
    return at?.process?.request(method, path, body, timeoutMs, token) ?? NO_REPLY
  }

  /** Reads a list, which is empty at status 404. */
  async list<T>(at: Agent | undefined, path: string): Promise<T[]> {
    return (await this.read<T[] | null>(at, path, 404)) ?? []
  }

  /** @throws Unanswered */
  async read<T>(at: Agent | undefined, path: string, otherStatus?: number): Promise<T> {
    const { status, body } = await this.send(at, `GET ${path}`, '', { timeoutMs: READ_TIMEOUT_MS })
    if (status !== 200 && status !== otherStatus) throw new Unanswered(`GET ${path} at ${at?.id}: ${status} ${body}`)
    return status === 404 ? (null as T) : JSON.parse(String(body))
  }

  /** Sends a write that creates an object. @returns its ID. @throws Unanswered */
  async create(at: Agent | undefined, request: string, content: object): Promise<string> {
    return JSON.parse(String(await this.insist(at, request, content))).ID
  }

  /** Repeats an idempotent request for as long as the cluster has an excuse. @throws Unanswered */
  async insist(at: Agent | undefined, request: string, content: object | string = ''): Promise<Buffer> {
    const dueAt = Math.max(this.deadlines.availableAt + BOUNDS_MS.write, at?.readyAt ?? 0)
    for (; ; await this.driver.sleep(1000)) {
      const isDue = this.now > dueAt
      const { status, body } = await this.send(at, request, content)
      if (status === 200 || (status === 404 && request.startsWith('DELETE'))) return body
      if (isDue) throw new Unanswered(`${request} at ${at?.id}: ${status} ${body}`)
    }
  }
}

export type Judge = (walk: Walk) => Promise<string | undefined>
