/** The snapshot agent's connection to its Consul agent: the client, with a token from a login if one is configured. */
import { readFile } from 'node:fs/promises'
import { type BackupDeps, openBackups, type TakeBackup } from '../../agent/server/backup/take.ts'
import type { Consul } from '../../api/index.ts'
import { openError } from '../../base/errno.ts'
import { messageOf } from '../../base/message-of.ts'
import { textOfFile } from '../../base/text/file-text.ts'
import { timeoutSignal } from '../../base/time/timers.ts'
import { connect } from '../../client/index.ts'
import type { SnapshotAgentConfig } from './config.ts'

/** Timeout of the requests that do not block. It outlasts an election. */
const REQUEST_MS = 30_000
/** Timeout of each request that cleans up, which an unreachable agent would otherwise let delay the exit. */
const CLEANUP_MS = 10_000

export interface SnapshotAgentDeps extends Pick<BackupDeps, 'host' | 'env' | 'log'> {
  config: SnapshotAgentConfig
}

export interface Connection {
  consul: Consul
  /** Logs out. Never rejects. */
  close(): Promise<void>
}

export const timed = (signal: AbortSignal, extraMs = 0) => ({
  signal: AbortSignal.any([signal, timeoutSignal(REQUEST_MS + extraMs)]),
})
export const forCleanup = () => ({ signal: AbortSignal.timeout(CLEANUP_MS) })

/** Rereads the token and certificate files. @throws ClientConfigError, or the error of the login */
export async function openConnection(
  { config, env, log }: SnapshotAgentDeps,
  signal: AbortSignal,
): Promise<Connection> {
  // Only snapshots are sent to another datacenter.
  const options = { ...config.client, datacenter: undefined, env, warn: (line: string) => log.warn(line) }
  const { login } = config
  if (login === undefined) return { consul: connect(options), close: async () => {} }
  const withToken = (token: string) =>
    connect({ ...options, token, tokenFile: '', env: { ...env, CONSUL_HTTP_TOKEN: '', CONSUL_HTTP_TOKEN_FILE: '' } })
  const BearerToken = login.bearerTokenFile === '' ? login.bearerToken : await readBearerToken(login.bearerTokenFile)
  log.secrets.hide(BearerToken)
  const request = { AuthMethod: login.method, BearerToken, Meta: login.meta }
  const { SecretID, AccessorID } = await withToken('').acl.login(request, timed(signal))
  log.secrets.hide(SecretID)
  log.info('Logged in', { auth_method: login.method, accessor_id: AccessorID })
  const consul = withToken(SecretID)
  const close = () =>
    consul.acl
      .logout(forCleanup())
      .catch((error: unknown) => log.warn('Failed to log out', { error: messageOf(error) }))
  return { consul, close }
}

async function readBearerToken(path: string): Promise<string> {
  try {
    return textOfFile(await readFile(path)).trim()
  } catch (error) {
    throw new Error(`cannot read the bearer token: ${openError(error, path)}`)
  }
}

export function backupsOf(deps: SnapshotAgentDeps, consul: Consul, signal: AbortSignal): TakeBackup {
  const { backup: settings, stale, client } = deps.config
  const snapshot: BackupDeps['snapshot'] = (request) =>
    consul.snapshot.save({ stale, datacenter: client.datacenter, signal: request })
  return openBackups({ ...deps, settings, signal, snapshot })
}
