/**
 * Self-registration of a service: registers it with a TTL check, sends heartbeats well before the TTL expires, and
 * deregisters it on stop. If the agent has lost the registration (after a restart without its data directory), it is
 * registered again.
 * announce-on-agent.ts and announce-on-node.ts have the two kinds of registration.
 */
/// <reference lib="esnext.disposable" preserve="true" />

import { parseGoDuration } from '../../base/go/duration.ts'
import { ignoreError } from '../../base/ignore-error.ts'
import type { CheckStatus } from '../../model/catalog/health.ts'
import type { ServiceDefinition } from '../endpoints/agent.ts'
import { ApiError, type RequestOptions, requestOptions } from '../transport/client.ts'
import { Backoff, isOutage, pause, warnOnce } from '../transport/retry.ts'
import { disposable } from '../transport/signals.ts'

const NANOS_PER_MS = 1e6
export const TTL_DEFAULT = '15s'
/** A heartbeat may take as long as the interval, but at least this long. */
const HEARTBEAT_TIMEOUT_MS_MIN = 1000
/** An ID that was derived from a port or from chance may never be used again, so a crash must not leave it behind. */
export const DERIVED_ID_DEREGISTER_AFTER = '10m'

/** The signal ends only the wait for the first registration. */
export interface AnnounceOptions extends RequestOptions {
  /**
   * Registers the service in the catalog, on this node without an agent, and with a lease as its check. Heartbeats may
   * then go through any agent. A missing node is created.
   */
  node?: string
  /** The service becomes critical after this long without a heartbeat. Default: "15s". */
  ttl?: string
  /**
   * The service is deregistered after being critical for this long (with an agent, at least "1m"). Default: never, or
   * "10m" with `node` or a derived ID.
   */
  deregisterAfter?: string
  /** Called before each heartbeat to get the status. Default: passing. */
  check?(): Health | Promise<Health>
  /** Called when the first registration or a heartbeat fails or times out. It is then retried with backoff. */
  onError?(error: unknown): void
}

export type Health = CheckStatus | { status: CheckStatus; output: string }

/** Each field that is given replaces the instance's. */
export interface InstanceChanges {
  Tags?: readonly string[]
  Meta?: Readonly<Record<string, string>>
}

export interface Announced extends AsyncDisposable {
  /**
   * The given ID, or else the name. With `node`, or if another instance on the agent has that, one derived from address
   * and port.
   */
  readonly id: string
  /**
   * Reports a status immediately. `critical` lasts until the next report, whatever `check` returns. Any other status
   * lasts until the next heartbeat.
   */
  report(health: Health): Promise<void>
  /** Changes the instance, which keeps its health. If that fails, it rejects, and may be called again. */
  update(changes: InstanceChanges): Promise<void>
  /** Stops the heartbeats and deregisters the service. If that fails, it rejects, and may be called again. */
  stop(): Promise<void>
}

/** One instance's entry, in an agent or in the catalog. */
export interface Registration {
  readonly id: string
  /** Runs before each attempt at the first registration. */
  prepare(request: RequestOptions): Promise<void>
  register(request: RequestOptions): Promise<void>
  /** Sends a heartbeat, and calls `registerAgain` if the entry is gone. */
  update(
    status: CheckStatus,
    output: string,
    request: RequestOptions,
    registerAgain: () => Promise<void>,
  ): Promise<void>
  /** Later registrations have the changes too, but only if this has succeeded. */
  change(changes: Pick<ServiceDefinition, 'Tags' | 'Meta'>, request: RequestOptions): Promise<void>
  /** Calls `registerAgain` if the entry depends on a token that has been replaced. */
  renewToken?(request: RequestOptions, registerAgain: () => Promise<void>): Promise<void>
  deregister(request: RequestOptions): Promise<void>
}

export async function keepAnnounced(registration: Registration, options: AnnounceOptions): Promise<Announced> {
  const { ttl = TTL_DEFAULT, check = () => 'passing' as const, onError = () => {} } = options
  const periodMs = (parseGoDuration(ttl) ?? 0) / NANOS_PER_MS / 3
  const stopped = new AbortController()
  /** A registration is not aborted by a stop, which must not overtake it. */
  const request = { ...requestOptions(options), signal: undefined }
  const timeoutMs = Math.min(options.timeoutMs || Infinity, Math.max(periodMs, HEARTBEAT_TIMEOUT_MS_MIN))
  const beat = { ...request, signal: stopped.signal, timeoutMs }
  const backoff = new Backoff()
  let latest: Health = 'critical'
  /** A report of critical replaces the results of `check`. */
  let isHeld = false
  let queue: Promise<void> = Promise.resolve()
  let queuedBeat: Promise<void> | undefined
  let stopping: Promise<void> | undefined

  /** One request at a time, so that an earlier status or definition cannot overwrite a later one. */
  function enqueue(run: () => Promise<void>): Promise<void> {
    const done = queue.then(() => {
      stopped.signal.throwIfAborted()
      return run()
    })
    queue = done.catch(ignoreError('the caller gets the error'))
    return done
  }

  function registerAgain(): Promise<void> {
    stopped.signal.throwIfAborted()
    return registration.register(request)
  }

  async function sendLatest(): Promise<void> {
    // The status matters more, and the next heartbeat tries again.
    await registration.renewToken?.(beat, registerAgain).catch((error) => stopped.signal.aborted || onError(error))
    const { status, output } = typeof latest === 'string' ? { status: latest, output: '' } : latest
    await registration.update(status, output, beat, registerAgain)
  }

  /** Statuses that wait for the same request share one, with the latest. */
  function send(): Promise<void> {
    queuedBeat ??= enqueue(() => {
      queuedBeat = undefined
      return sendLatest()
    })
    return queuedBeat
  }

  function report(health: Health): Promise<void> {
    latest = health
    isHeld = (typeof health === 'string' ? health : health.status) === 'critical'
    return send()
  }

  function update({ Tags, Meta }: InstanceChanges): Promise<void> {
    const changes = { ...(Tags && { Tags: [...Tags] }), ...(Meta && { Meta: { ...Meta } }) }
    return enqueue(async () => {
      // It restores an entry that is gone, and yields an ID that another instance has taken.
      await sendLatest()
      stopped.signal.throwIfAborted()
      await registration.change(changes, request)
    })
  }

  /** @returns the delay before the next one */
  async function heartbeat(): Promise<number> {
    try {
      const health = isHeld ? latest : await check()
      if (!isHeld) latest = health
      await send()
      backoff.reset()
      return periodMs
    } catch (error) {
      if (!stopped.signal.aborted) onError(error)
      return Math.min(backoff.next(), periodMs)
    }
  }

  async function keepBeating(delayMs: number): Promise<void> {
    await pause(delayMs, stopped.signal)
    while (!stopped.signal.aborted) await pause(await heartbeat(), stopped.signal)
  }

  function stop(): Promise<void> {
    stopped.abort(new Error('the service has been deregistered'))
    stopping ??= queue
      .then(() => registration.deregister(request))
      .catch((error) => {
        stopping = undefined
        throw error
      })
    return stopping
  }

  await registerFirst(registration, options)
  void keepBeating(await heartbeat())
  const announced = {
    get id() {
      return registration.id
    },
    report,
    update,
    stop,
  }
  return disposable(announced, stop)
}

/**
 * Waits for an agent that is not up yet, or has no leader.
 * @throws the signal's reason, or an error that a retry would not cure
 */
async function registerFirst(registration: Registration, options: AnnounceOptions): Promise<void> {
  const { signal, onError = warnOnce('announce', registration.id) } = options
  for (const backoff = new Backoff(); ; await pause(backoff.next(), signal)) {
    signal?.throwIfAborted()
    try {
      await registration.prepare(requestOptions(options))
      return await registration.register(requestOptions(options))
    } catch (error) {
      signal?.throwIfAborted()
      if (!isOutage(error)) throw error
      onError(error)
    }
  }
}

export const checkIdOf = (id: string) => `proconsul:${id}`

/** Older versions of Consul report these with the status 500. */
export function isUnknown(error: unknown): boolean {
  return error instanceof ApiError && /does not have associated TTL|Unknown (check|service)/i.test(error.body)
}

/** The address and port, or the socket, as a part of an ID; "" if there is none. */
export function endpointOf({ Address, Port, Ports, SocketPath }: ServiceDefinition): string {
  const port = Port || Ports?.find(({ Default }) => Default)?.Port
  const words = (port ? [Address, port] : [SocketPath]).join('-').match(/[\w.]+/g)
  return words?.join('-') ?? ''
}

export const randomInstance = () => Math.random().toString(36).slice(2, 10)
