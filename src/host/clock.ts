/**
 * The clock behind `Host.now` and `Host.wake`. Linux's monotonic clock stands still while the machine is suspended,
 * which would prolong a leader's lease and hide the age of every result. This clock adds that time, so that the rest of
 * the program sees a suspend as a pause of its process. The system's timers stand still too, so they are set again.
 *
 * The boot clock counts a suspend, but reading it takes a file operation. So it is read only when the wall clock has
 * moved against the monotonic one. A step of the wall clock alone moves no instant and no timer, and is only reported
 * (wall-steps.ts).
 */
import { uptime } from 'node:os'
import { InFlightSet } from '../base/data/in-flight.ts'
import type { Instant, Millis, WallMs } from '../base/text/units.ts'
import { clearTimeout, setTimeout } from '../base/time/timers.ts'
import { isLinux } from './process/platform/os.ts'
import { StepLog } from './wall-steps.ts'

/** The resolution of /proc/uptime. */
const BOOT_TICK_MS: Millis = 10
/** Smaller differences between two clocks are errors of measurement. */
const JUMP_MS_MIN: Millis = 30
/**
 * The kernel takes far longer than this to stop the monotonic clock, so no suspend fits between two closer readings.
 */
const CHECK_INTERVAL_MS: Millis = 0.02
/** A thread can be preempted between its readings of two clocks. */
const READ_ATTEMPTS_MAX = 5

/** Slots of the shared memory, in milliseconds: the boot clock minus the monotonic one at the start, and its growth. */
const BOOT_OFFSET = 0
const SUSPENDED = 1

export interface SystemClocks {
  monotonic(): Millis
  wall(): WallMs
  boot(): number
  /** Calls `run` after this time on the monotonic clock. @returns a function that cancels that */
  after(ms: Millis, run: () => void): () => void
}

interface Timer {
  readonly at: Instant
  fire(): void
  cancel(): void
}

export class Clock {
  readonly wallSteps: StepLog
  readonly #system: SystemClocks
  readonly #timers = new InFlightSet<Timer>()
  #shared = new BigInt64Array(new SharedArrayBuffer(16))
  #suspendedMs: Millis = 0
  #wallOffsetMs: Millis
  #checkAt: Millis = 0

  constructor(system: SystemClocks) {
    this.#system = system
    this.#wallOffsetMs = system.wall() - system.monotonic()
    this.wallSteps = new StepLog(this.#wallOffsetMs, (run) => system.after(0, run))
    this.#shared[BOOT_OFFSET] = BigInt(this.#bootOffsetMs())
  }

  readonly now = (): Instant => {
    const monotonic = this.#system.monotonic()
    if (monotonic >= this.#checkAt) this.#check(monotonic)
    return monotonic + this.#suspendedMs
  }

  readonly wake = (at: Instant, run: () => void): (() => void) => {
    const fire = () => {
      this.#timers.delete(timer)
      run()
    }
    const timer: Timer = { at, fire, cancel: this.#system.after(at - this.now(), fire) }
    this.#timers.add(timer)
    return () => {
      if (this.#timers.delete(timer)) timer.cancel()
    }
  }

  /** For `join`. */
  get memory(): SharedArrayBuffer {
    return this.#shared.buffer
  }

  /** Makes this clock agree with that of another thread, so that they can exchange instants. */
  join(memory: SharedArrayBuffer): void {
    this.#shared = new BigInt64Array(memory)
    this.#countSuspends()
    this.wallSteps.restart(this.#wallOffsetMs - this.#suspendedMs)
  }

  #check(monotonic: Millis): void {
    this.#checkAt = monotonic + CHECK_INTERVAL_MS
    const wallOffsetMs = this.#system.wall() - monotonic
    if (Math.abs(wallOffsetMs - this.#wallOffsetMs) < JUMP_MS_MIN) return
    this.#wallOffsetMs = wallOffsetMs
    this.#countSuspends()
    this.wallSteps.observe(monotonic + this.#suspendedMs, wallOffsetMs - this.#suspendedMs)
  }

  /** The first thread that notices a suspend decides its length, rounded up. */
  #countSuspends(): void {
    const shared = this.#shared
    const counted = Atomics.load(shared, SUSPENDED)
    const measuredMs = this.#bootOffsetMs() - Number(shared[BOOT_OFFSET])
    if (measuredMs - Number(counted) >= JUMP_MS_MIN)
      Atomics.compareExchange(shared, SUSPENDED, counted, BigInt(measuredMs + BOOT_TICK_MS))
    const suspendedMs = Number(Atomics.load(shared, SUSPENDED))
    if (suspendedMs === this.#suspendedMs) return
    this.#suspendedMs = suspendedMs
    const now = this.#system.monotonic() + suspendedMs
    // Those that are overdue run in the order of their times, as after a pause.
    for (const timer of [...this.#timers].sort((a, b) => a.at - b.at)) {
      timer.cancel()
      timer.cancel = this.#system.after(timer.at - now, timer.fire)
    }
  }

  #bootOffsetMs(): Millis {
    const { monotonic, boot } = this.#system
    for (let attempt = 1; ; attempt++) {
      const before = monotonic()
      const offsetMs = Math.ceil(boot() - before)
      if (monotonic() - before < 1 || attempt === READ_ATTEMPTS_MAX) return offsetMs
    }
  }
}

/** Read once, because the global is an accessor. */
const { performance } = globalThis
const monotonic = () => performance.now()

/** The clock of this thread. On macOS and Windows, Node's monotonic clock counts a suspend itself. */
export const threadClock = new Clock({
  monotonic,
  wall: () => Date.now(),
  boot: isLinux ? () => uptime() * 1000 : monotonic,
  after(ms, run) {
    const timer = setTimeout(run, ms)
    return () => clearTimeout(timer)
  },
})
