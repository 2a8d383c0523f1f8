/** Replaces the agent's program with the installed one. What a restart alone needs is loaded with the first one. */
import type { RuntimeConfig } from '../../agent/config/runtime.ts'
import type { Restarter } from '../../agent/operations/restart/restarts.ts'
import type { CarriedState, CarryOver } from '../../base/carry-over.ts'
import type { Drainable } from '../../host/host.ts'
import { keepListeners } from '../../host/net/kept-sockets.ts'
import type * as handover from '../../host/process/handover.ts'
import { findInstalledCommand } from '../../host/process/installed-command.ts'
import { STOP_SIGNALS } from '../../host/process/platform/signals.ts'
import { RESTART_SIGNAL, type Signal } from '../agent-signals.ts'
import { CHECK_FLAG } from './check-flag.ts'
import { forbiddenPortWarnings } from './privileged-ports.ts'

/** The name under which a signal is handed over. */
const SIGNAL = 'stop-signal'

/** @returns the signal that the previous program has left to this one */
export function handedOverSignal(carryOver: CarryOver): Signal | undefined {
  return carryOver.keep<Signal | undefined>(SIGNAL, () => undefined)
}

export class ProcessRestarter implements Restarter {
  readonly work: Drainable
  readonly #command = findInstalledCommand(process.env)
  readonly #config: RuntimeConfig
  readonly #argv: readonly string[]
  #handover: typeof handover | undefined
  #exec: ((lastState: CarriedState) => void) | undefined
  #isCancelled = false
  /** Whether the installed program acts on `#signal`. */
  #signal: Signal | undefined

  /** @param argv the arguments of `consul agent` */
  constructor(config: RuntimeConfig, argv: readonly string[], work: Drainable) {
    this.work = work
    this.#config = config
    this.#argv = argv
  }

  /** Whether the agent is stopping in order to restart. */
  get isRestarting(): boolean {
    return this.#exec !== undefined && !this.#isCancelled
  }

  async check(...[running, signal]: Parameters<Restarter['check']>): Promise<void> {
    if (this.#config.dev || this.#config.dataDir === '') throw new Error('in dev mode its state is only in memory')
    this.#handover = await import('../../host/process/handover.ts')
    this.#handover.checkHandover()
    const [program, args] = this.#command
    const { requestCheck } = await import('./restart-request.ts')
    const checkArgs = [...args, 'agent', CHECK_FLAG, ...this.#argv]
    await requestCheck(program, checkArgs, this.#config, running, signal)
  }

  warnings(): Promise<string[]> {
    return forbiddenPortWarnings()
  }

  commit(state: CarriedState): void {
    const [program, args] = this.#command
    const sockets = keepListeners()
    // Components change their state as they stop.
    const copy = structuredClone(state)
    this.#exec = (lastState) =>
      this.#handover?.handOver(program, [...args, 'agent', ...this.#argv], { ...copy, ...lastState }, sockets)
  }

  /**
   * Call on a signal that stops the agent. An agent that is already stopping for the restart can no longer leave, so
   * the next program does that. Otherwise, and on a second signal, the restart is cancelled.
   * @returns whether the signal is left to the next program
   */
  onStopSignal(signal: Signal, causesLeave: boolean): boolean {
    if (causesLeave && this.isRestarting && this.#signal === undefined) this.#signal = signal
    else this.#isCancelled = true
    return !this.#isCancelled
  }

  /**
   * Call after the agent has stopped. Returns only if it is not restarting.
   * @param save returns the state that has changed during the stop
   */
  async exec(save: () => CarriedState): Promise<void> {
    if (this.isRestarting) await this.#handover?.flushSignals([...STOP_SIGNALS, RESTART_SIGNAL])
    if (this.isRestarting) this.#exec?.({ ...save(), [SIGNAL]: this.#signal })
  }
}
