/** Sends a subject's calls to any agent, several at once, and records them. */
import type { Random } from '../../../src/base/random.ts'
import { Cancellation } from '../../../src/model/cancellation.ts'
import { traitsOf } from '../../../src/model/method-traits.ts'
import type { Method } from '../../../src/model/rpc.ts'
import { type Datacenter, ROOT } from '../agents/datacenter.ts'
import type { Machine } from '../agents/machine.ts'
import { type Call, failureOf, NO_EFFECT, type Operation, type ReplyOf, resultOf, UNKNOWN } from './history.ts'
import { type Choices, NotYet, type Subject } from './subject.ts'

/** The search takes time that is exponential in these. */
const WAITING_MAX = 2
const UNKNOWN_MAX = 5
/** How many of a method's latest replies later calls refer to. */
const RECENT = 2
/** Some callers of writes leave after a time that only a fault makes them wait. */
const IMPATIENT_ONE_IN = 3
const PATIENCE_MS = 700

export class Workload implements Choices {
  readonly history: Operation[] = []
  readonly subject: Subject
  /** The latest that has succeeded. */
  lastWrite: Call | undefined
  readonly #dc: Datacenter
  readonly #random: Random
  readonly #waiting = new Set<Operation>()
  #position = 0
  #serial = 0

  constructor(subject: Subject, dc: Datacenter, random: Random) {
    this.subject = subject
    this.#dc = dc
    this.#random = random
  }

  get isIdle(): boolean {
    return this.#waiting.size === 0
  }

  pick<T>(items: readonly T[]): T {
    return items[this.#random.int(items.length)]!
  }

  serial(): number {
    return ++this.#serial
  }

  earlier<M extends Method>(method: M, accepts: (operation: Operation<M>) => unknown = () => true): Operation<M> {
    const succeeded = this.history.filter((each) => each.method === method && each.result.startsWith('ok'))
    const recent = (succeeded as Operation<M>[]).filter(accepts).slice(-RECENT)
    if (recent.length === 0) throw new NotYet()
    return Object.assign(this.pick(recent), { isReferenced: true })
  }

  async setUp(): Promise<void> {
    for (const step of this.subject.setUp ?? []) {
      const { method, result } = await this.#perform(step(this), this.#dc.client)
      if (!result.startsWith('ok')) throw new Error(`${method} failed during the setup: ${result}`)
    }
  }

  async write(at: Machine, given?: Call): Promise<void> {
    const unknown = this.history.filter(({ result }) => result === UNKNOWN).length - this.#waiting.size
    if (unknown >= UNKNOWN_MAX || !this.#hasRoom(at)) return
    try {
      const call = given ?? this.pick(this.subject.writes)(this)
      const mayLeave = traitsOf(call.method).retry === 'identified' && this.#random.int(IMPATIENT_ONE_IN) === 0
      const { result } = await this.#perform(call, at, mayLeave)
      if (result.startsWith('ok')) this.lastWrite = call
    } catch (error) {
      if (!(error instanceof NotYet)) throw error
    }
  }

  async read(at: Machine): Promise<void> {
    for (const read of this.subject.reads) {
      if (!this.#hasRoom(at)) return
      const operation = await this.#perform(read, at)
      if (operation.result === UNKNOWN) operation.result = NO_EFFECT
    }
  }

  #hasRoom({ name }: Machine): boolean {
    return [...this.#waiting].filter(({ at }) => at === name).length < WAITING_MAX
  }

  async #perform(call: Call, at: Machine, mayLeave = false): Promise<Operation> {
    const { world } = this.#dc
    const [id, invoked, startedAt] = [this.history.length + 1, ++this.#position, world.now]
    const operation: Operation = { ...call, id, at: at.name, invoked, returned: 0, times: '', result: UNKNOWN }
    this.history.push(operation)
    this.#waiting.add(operation)
    const args = { Token: ROOT, Datacenter: 'dc1', ...call.args(((earlier) => earlier.reply) as ReplyOf) }
    let note = ''
    const signal = new Cancellation()
    const leave = () => at.process.run(() => signal.abort())
    const stay = mayLeave ? world.after(PATIENCE_MS, leave) : undefined
    try {
      operation.reply = await at.call(call.method, args, { signal })
      operation.result = resultOf(call, operation.reply)
    } catch (error) {
      operation.isAbandoned = signal.aborted
      operation.result = signal.aborted ? UNKNOWN : failureOf(error)
      note = ` (${(error as Error).message})`
    }
    stay?.()
    operation.returned = ++this.#position
    operation.times = `${startedAt.toFixed(1)}-${world.now.toFixed(1)} ms${note}`
    this.#waiting.delete(operation)
    return operation
  }
}
