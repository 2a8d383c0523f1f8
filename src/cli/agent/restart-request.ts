/** Has the installed program check whether it could take over from the running agent (restart-check.ts). */
import { execFile } from 'node:child_process'
import type { RuntimeConfig } from '../../agent/config/runtime.ts'
import { systemErrorMessage } from '../../base/errno.ts'
import { type KeptListener, openListeners } from '../../host/net/kept-sockets.ts'
import { HANDOVER_FORMAT } from '../../host/process/handover.ts'
import { encodeHandover } from '../../host/process/handover-encoding.ts'
import { RESTART_CHECK_MS } from '../../model/cluster/restart.ts'

const REASON_CHARS_MAX = 2_000
/**
 * The output of a check that has passed. An exit code alone would also accept an empty file. The previous release reads
 * both lines.
 */
export const CHECK_PASSED = 'ready to take over\ntakes a signal'

/** The standard input of the check. */
export interface CheckRequest {
  format: number
  identity: Record<string, unknown>
  listeners: KeptListener[]
  /** The settings from the servers (`auto_config`). */
  given: Record<string, unknown> | undefined
}

/** The settings that say which member of which cluster an agent is, by their keys. */
export function identityOf(config: RuntimeConfig, nodeId: unknown): Record<string, unknown> {
  return {
    node_name: config.nodeName,
    node_id: config.nodeId || nodeId,
    datacenter: config.datacenter,
    server: config.server,
    data_dir: config.dataDir,
    advertise_addr: config.advertiseAddr,
    'ports.serf_lan': config.ports.serfLan,
    'ports.server': config.server && config.ports.server,
  }
}

/** Rejects with the reason if the check fails. */
export function requestCheck(
  program: string,
  args: string[],
  config: RuntimeConfig,
  { nodeId, given }: Pick<CheckRequest, 'given'> & { nodeId: string },
  signal: AbortSignal,
): Promise<void> {
  const request: CheckRequest = {
    format: HANDOVER_FORMAT,
    identity: identityOf(config, nodeId),
    listeners: openListeners(),
    given,
  }
  return new Promise((resolve, reject) => {
    const options = { timeout: RESTART_CHECK_MS, killSignal: 'SIGKILL', signal } as const
    const child = execFile(program, args, options, (error, stdout, stderr) => {
      const fail = (reason: string) => reject(new Error(reason))
      if (error === null && stdout.includes(CHECK_PASSED)) resolve()
      else if (typeof error?.code === 'string') fail(`cannot run ${program}: ${systemErrorMessage(error)}`)
      else if (error?.killed) fail(`${program} did not check the configuration within ${RESTART_CHECK_MS / 1000}s`)
      else if (stderr.trim() !== '' && !/not defined: -check-restart/.test(stderr))
        fail(stderr.trim().slice(0, REASON_CHARS_MAX))
      else
        fail(
          `${program} is not a version that can take over a running agent: stop the agent and start it instead, as "consul help guides/upgrade without-consul-restart" describes`,
        )
    })
    child.stdin?.on('error', () => {}).end(encodeHandover(request))
  })
}
