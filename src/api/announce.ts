/**
 * Self-registration of a service: registers it with a TTL check, sends heartbeats well before the TTL expires, and
 * deregisters it on stop. If the agent has lost the registration (after a restart without its data directory), it is
 * registered again.
 */
/// <reference lib="esnext.disposable" preserve="true" />
import { parseGoDuration } from '../base/go-duration.ts'
import type { CheckStatus } from '../model/health.ts'
import type { Agent, ServiceDefinition } from './agent.ts'
import type { RequestOptions } from './client.ts'

const NANOS_PER_MS = 1e6
const TTL_DEFAULT = '15s'

export interface AnnounceOptions extends RequestOptions {
  /** The service becomes critical after this long without a heartbeat. Default: "15s". */
  ttl?: string
  /** The service is deregistered after being critical for this long (at least "1m"). Default: never. */
  deregisterAfter?: string
  /** Called before each heartbeat to get the status. Default: passing. */
  check?(): Health | Promise<Health>
  /** Called when a heartbeat fails. The next one is still sent on schedule. */
  onError?(error: unknown): void
}

export type Health = CheckStatus | { status: CheckStatus; output: string }

export interface Announced extends AsyncDisposable {
  readonly id: string
  /** Reports a status immediately, in addition to the regular heartbeats. */
  report(health: Health): Promise<void>
  /** Stops the heartbeats and deregisters the service. */
  stop(): Promise<void>
}

export async function announce(
  agent: Agent,
  service: ServiceDefinition,
  options: AnnounceOptions = {},
): Promise<Announced> {
  const { ttl = TTL_DEFAULT, deregisterAfter, check = () => 'passing' as const, onError = () => {} } = options
  const { datacenter, token, namespace } = options
  const request = { datacenter, token, namespace }
  const id = service.ID ?? service.Name
  const checkId = `proconsul:${id}`
  const periodMs = (parseGoDuration(ttl) ?? 0) / NANOS_PER_MS / 3
  const registration: ServiceDefinition = {
    ...service,
    Checks: [
      ...(service.Checks ?? []),
      { CheckID: checkId, Name: `${service.Name} reports`, TTL: ttl, DeregisterCriticalServiceAfter: deregisterAfter },
    ],
  }
  let stopped = false
  let timer: ReturnType<typeof setTimeout> | undefined

  async function report(health: Health): Promise<void> {
    const { status, output } = typeof health === 'string' ? { status: health, output: '' } : health
    try {
      await agent.updateCheck(checkId, status, output, request)
    } catch (error) {
      if (!/does not have associated TTL|Unknown check/i.test(String(error)) || stopped) throw error
      await agent.registerService(registration, request)
      await agent.updateCheck(checkId, status, output, request)
    }
  }

  async function heartbeat(): Promise<void> {
    try {
      await report(await check())
    } catch (error) {
      onError(error)
    }
    if (!stopped) timer = setTimeout(() => void heartbeat(), periodMs)
  }

  await agent.registerService(registration, request)
  await heartbeat()
  const stop = async () => {
    if (stopped) return
    stopped = true
    clearTimeout(timer)
    await agent.deregisterService(id, request)
  }
  return { id, report, stop, [Symbol.asyncDispose]: stop }
}
