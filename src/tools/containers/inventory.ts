/**
 * What is known of the engine's containers. Lists and events only say which container to inspect, and a container is
 * forgotten only when the engine says that it does not exist. So an engine that fails changes nothing here, and a
 * container whose inspection hangs delays no other.
 */
import { deepEqual } from '../../base/data/deep-equal.ts'
import type { Millis, WallMs } from '../../base/text/units.ts'
import { type Container, containerOf, hidesOwnPorts, networkOwner } from './core/container.ts'
import type { Observed } from './core/plan.ts'
import type { Engine, EngineEvent, Listed } from './engine.ts'

const INSPECTIONS_MAX = 16
/** After each list, this many are inspected again in turn, since a list lacks Podman's health and a quick restart. */
const ROTATION_SIZE = 32
/** For the engine to kill a container after its stop timeout, and to report that. */
const KILL_MS: Millis = 5_000

interface Entry {
  /** Absent until it has been inspected. */
  container?: Container
  /** What the latest list said of it. */
  summary: string
  /** Whether its latest inspection has failed. */
  hasFailed?: boolean
  wasStopped: boolean
  /** The run that has got its stop signal. */
  stopping?: { startedAt: string; until: WallMs }
  /** Read once, and only if its inspection does not tell its ports from those of its pod. */
  imagePorts?: string[]
}

export class Inventory {
  readonly #engine: Engine
  readonly #onChange: () => void
  readonly #onError: (id: string, error: unknown) => void
  /** In the order of their latest inspection. */
  readonly #entries = new Map<string, Entry>()
  readonly #queue = new Set<string>()
  readonly #inspecting = new Map<string, Promise<void>>()
  #hasListed = false

  constructor(engine: Engine, onChange: () => void, onError: (id: string, error: unknown) => void) {
    this.#engine = engine
    this.#onChange = onChange
    this.#onError = onError
  }

  /** @returns undefined until the engine has been listed, since an engine that cannot be listed is not an empty one */
  observed(): Pick<Observed, 'containers' | 'unknown'> | undefined {
    if (!this.#hasListed) return undefined
    const containers: Container[] = []
    const unknown = new Set<string>()
    for (const [id, { container, stopping }] of this.#entries) {
      const owner = container && this.#entries.get(networkOwner(container) ?? id)
      const lacksNetwork = owner !== undefined && owner.container === undefined
      if (container === undefined || lacksNetwork) unknown.add(id)
      else if (stopping?.startedAt !== container.startedAt) containers.push(container)
      else containers.push({ ...container, stoppingUntil: stopping.until })
    }
    return { containers, unknown }
  }

  /** Lists the containers, and starts to inspect those that may have changed. @throws Error of the engine */
  async list(): Promise<void> {
    const listed = new Map((await this.#engine.list()).map((each) => [each.Id, summaryOf(each)]))
    for (const id of this.#entries.keys()) if (!listed.has(id)) this.#queue.add(id)
    for (const [id, summary] of listed) {
      const entry = this.#entry(id)
      if (entry.summary !== summary || entry.hasFailed) this.#queue.add(id)
      entry.summary = summary
    }
    for (const id of [...this.#entries.keys()].slice(0, ROTATION_SIZE)) this.#queue.add(id)
    const isFirst = !this.#hasListed
    this.#hasListed = true
    this.#inspectQueued()
    if (isFirst) this.#onChange()
  }

  noteEvent({ containerId, action, signal }: EngineEvent): void {
    const entry = this.#entry(containerId)
    const { container } = entry
    if (container !== undefined && signal === container.stop.signal) {
      entry.stopping = { startedAt: container.startedAt, until: Date.now() + container.stop.timeoutMs + KILL_MS }
      this.#onChange()
    }
    if (action === 'stop') entry.wasStopped = true
    if (action === 'start' || action === 'restart') entry.wasStopped = false
    this.#queue.add(containerId)
    this.#inspectQueued()
  }

  /** Call when events may have been missed: the next list has every container inspected. */
  distrust(): void {
    for (const entry of this.#entries.values()) Object.assign(entry, { summary: '', wasStopped: false })
  }

  /** Whether no container's latest inspection has failed. */
  isCurrent(): boolean {
    return ![...this.#entries.values()].some(({ hasFailed }) => hasFailed)
  }

  /** Resolves when no inspection is left. */
  async settled(): Promise<void> {
    while (this.#inspecting.size > 0) await Promise.all(this.#inspecting.values())
  }

  #entry(id: string): Entry {
    const entry = this.#entries.get(id) ?? { summary: '', wasStopped: false }
    this.#entries.set(id, entry)
    return entry
  }

  #inspectQueued(): void {
    for (const id of this.#queue) {
      if (this.#inspecting.size >= INSPECTIONS_MAX) return
      // The response that is on its way may be older than the reason for this inspection.
      if (this.#inspecting.has(id)) continue
      this.#queue.delete(id)
      const inspection = this.#inspect(id).finally(() => {
        this.#inspecting.delete(id)
        this.#inspectQueued()
      })
      this.#inspecting.set(id, inspection)
    }
  }

  async #inspect(id: string): Promise<void> {
    try {
      const inspection = await this.#engine.inspect(id)
      const entry = this.#entry(id)
      if (inspection?.Image && hidesOwnPorts(inspection))
        entry.imagePorts ??= await this.#engine.imagePorts(inspection.Image)
      const container = inspection && containerOf(inspection, entry.wasStopped, entry.imagePorts)
      this.#entries.delete(id)
      if (container !== undefined) this.#entries.set(id, { ...entry, container, hasFailed: false })
      if (container === undefined || !deepEqual(container, entry.container)) this.#onChange()
    } catch (error) {
      this.#entry(id).hasFailed = true
      this.#onError(id, error)
    }
  }
}

function summaryOf({ Names, State, Status = '' }: Listed): string {
  return JSON.stringify([Names, State, /^[^(]*\((.*)\)/.exec(Status)?.[1]])
}
