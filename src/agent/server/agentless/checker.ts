/** Runs the external checks that the leader assigns to this agent: drives core/agentless/checker.ts. */

import { messageOf } from '../../../base/message-of.ts'
import { AllowedNetworks } from '../../../base/net/allowed-networks.ts'
import { uuid } from '../../../base/random.ts'
import type { Millis } from '../../../base/text/units.ts'
import { CheckerCore, type Progress } from '../../../core/agentless/checker.ts'
import { networkProbe, timeoutMs } from '../../../core/agentless/definition.ts'
import { truncated } from '../../../core/local/checks.ts'
import { drive } from '../../../host/drive.ts'
import type { Host } from '../../../host/host.ts'
import { descriptorLimit } from '../../../host/process/descriptors.ts'
import type { ProbeJob } from '../../../model/catalog/agentless.ts'
import type { ProbeResult } from '../../../model/catalog/check-settings.ts'
import { ConsulError, isAclError } from '../../../model/errors.ts'
import type { Caller } from '../../../model/rpc.ts'
import type { ExternalChecksConfig } from '../../config/blocks/agentless.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'

/** Room in an output for the request and the status line, beside the response's body. */
const OUTPUT_HEAD_BYTES = 512
/** Errors that last for less than this are usual during an election. */
const QUIET_MS = 3_000
const PING_WARNING_INTERVAL_MS = 3_600_000
/** How often the permission to ping is tested. An operator may grant it at any time. */
const PING_TEST_INTERVAL_MS = 5_000

export interface CheckerDeps {
  config: Pick<
    RuntimeConfig,
    'datacenter' | 'nodeName' | 'server' | 'externalChecks' | 'checkOutputMaxSize' | 'discardCheckOutput'
  >
  /** Its probes must not present the agent's certificate. */
  host: Pick<Host, 'now' | 'wake' | 'soon' | 'random' | 'metrics' | 'log' | 'probe'>
}

export interface Cluster {
  caller: Pick<Caller, 'call'>
  /** Unless the configuration has one. */
  token(): string
}

/** @returns a function that stops it */
export function runChecker({ config, host }: CheckerDeps, cluster: Cluster, checks: ExternalChecksConfig): () => void {
  const log = host.log.named('agent').named('external_checks')
  const probes = host.metrics.counter('agentless.probes')
  const networks = new AllowedNetworks(checks.allowedNetworks)
  const { datacenter: Datacenter, nodeName: Node, server: Server, checkOutputMaxSize } = config
  const identity = { Datacenter, Node, Server, Instance: uuid(host.random), Settings: checks.settings }
  const pending = new Map<number, AbortController>()
  let outage: { since: number; logged: string } | undefined
  let pingWarningAt = -Infinity
  let pingTest = { nextAt: -Infinity, problem: '' }

  const driven = drive(new CheckerCore(host.now(), checks.perSecondMax, descriptorLimit()), host, (effect) => {
    if (effect.kind === 'abandon') pending.get(effect.id)?.abort()
    else if (effect.kind === 'poll') track(effect.poll, (signal) => poll(effect.poll, effect.progress, signal))
    else {
      const { attempt, job } = effect
      track(attempt, async (signal) => driven.send({ kind: 'result', attempt, result: await run(job, signal) }))
    }
  })

  function track(id: number, work: (signal: AbortSignal) => Promise<void>): void {
    const controller = new AbortController()
    pending.set(id, controller)
    void work(controller.signal).finally(() => pending.delete(id))
  }

  async function poll(id: number, progress: Progress, signal: AbortSignal): Promise<void> {
    if (host.now() >= pingTest.nextAt)
      pingTest = { nextAt: host.now() + PING_TEST_INTERVAL_MS, problem: await pingProblem(host, signal) }
    const args = { ...identity, ...progress, PingProblem: pingTest.problem, Token: checks.token || cluster.token() }
    try {
      const reply = await cluster.caller.call('Agentless.Poll', args, { signal })
      if (outage?.logged) log.info('running external checks again')
      outage = undefined
      driven.send({ kind: 'reply', poll: id, reply })
    } catch (error) {
      if (!signal.aborted) reportOutage(error)
      driven.send({ kind: 'poll-failed', poll: id })
    }
  }

  function reportOutage(error: unknown): void {
    outage ??= { since: host.now(), logged: '' }
    const message = messageOf(error)
    if (message === outage.logged || host.now() - outage.since < QUIET_MS) return
    outage.logged = message
    const isDenied = error instanceof ConsulError && isAclError(error.code)
    // A server reads its token from its own state.
    if (isDenied && Server && checks.token === '')
      return log.warn('cannot run external checks until this server has caught up with the leader')
    const advice = isDenied
      ? ': set proconsul.external_checks.token to one that may write all nodes and services, and the keys of a kv_path that is set'
      : ''
    log.error(`cannot run external checks${advice}`, { error: message })
  }

  async function run({ Definition, Ping }: ProbeJob, signal: AbortSignal): Promise<ProbeResult> {
    if (Ping !== '') return ping(Ping, timeoutMs(Definition), signal)
    const probe = networkProbe(Definition, checkOutputMaxSize)
    if (probe === undefined) return { status: 'critical', output: 'this kind of check is not supported', refused: true }
    probes.add(1)
    const tls = 'tls' in probe && probe.tls !== null ? { tls: { ...probe.tls, credentials: checks.credentials } } : {}
    const result = await host.probe({ ...probe, ...tls, networks }, signal)
    if (config.discardCheckOutput && !result.refused) return { ...result, output: '' }
    return { ...result, output: truncated(result.output, checkOutputMaxSize + OUTPUT_HEAD_BYTES) }
  }

  async function ping(address: string, timeout: Millis, signal: AbortSignal): Promise<ProbeResult> {
    probes.add(1)
    const result = await host.probe({ kind: 'icmp', address, timeout, networks }, signal)
    if (result.unable && host.now() >= pingWarningAt) {
      pingWarningAt = host.now() + PING_WARNING_INTERVAL_MS
      log.warn('cannot ping nodes with external-probe: leaving them to other checkers', { error: result.output })
    }
    // The leader has fixed texts for the other results.
    return result.refused ? result : { ...result, output: '' }
  }

  log.info('running external checks', { allowed_networks: checks.allowedNetworks.join(',') })
  return () => {
    driven.stop()
    for (const controller of pending.values()) controller.abort()
  }
}

/** Sends nothing: a ping of a forbidden address only opens a socket. @returns "" if that succeeds */
async function pingProblem(host: CheckerDeps['host'], signal: AbortSignal): Promise<string> {
  const networks = new AllowedNetworks([])
  const { unable, output } = await host.probe({ kind: 'icmp', address: '127.0.0.1', timeout: 1_000, networks }, signal)
  return unable ? output : ''
}
