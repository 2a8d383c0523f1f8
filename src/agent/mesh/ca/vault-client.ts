/** An authenticated client for the parts of Vault's HTTP API that a CA needs (pki, sys/mounts). */
import type { Log } from '../../../base/logging/log.ts'
import type { Host } from '../../../host/host.ts'
import { connectToVault, hasStatus, type VaultData, type VaultRequest } from './vault-connection.ts'
import { type FilePolicy, restrictedFiles } from './vault-files.ts'
import type { Environment, VaultMount, VaultSettings } from './vault-settings.ts'
import { type LoginCache, openToken } from './vault-token.ts'

export interface VaultClient {
  /** @param path below the mount. @returns the response's `data`; rejects with Vault's error message */
  read(mount: VaultMount, path: string): Promise<VaultData>
  list(mount: VaultMount, path: string): Promise<VaultData>
  write(mount: VaultMount, path: string, data: VaultData): Promise<VaultData>
  /** A write that creates a key, and so is not retried after a server error. */
  generate(mount: VaultMount, path: string, data: VaultData): Promise<VaultData>
  delete(mount: VaultMount, path: string): Promise<void>
  /** The raw body, such as PEM. @returns undefined if nothing is mounted there */
  text(mount: VaultMount, path: string): Promise<string | undefined>
  stop(): void
}

type RequestOptions = Pick<VaultRequest, 'query' | 'data' | 'isNotRepeatable'>

export interface VaultClientDeps {
  host: Pick<Host, 'now' | 'date' | 'wake' | 'random' | 'fetch' | 'wallSteps'>
  env: Environment
  filePolicy: FilePolicy
  logins: LoginCache
  log: Log
}

/** Rejects if the settings name a forbidden file, or Vault is unreachable or refuses the credentials. */
export async function openVault(settings: VaultSettings, deps: VaultClientDeps): Promise<VaultClient> {
  const { host, env, filePolicy, logins, log } = deps
  const files = await restrictedFiles(settings, filePolicy, log)
  const stopping = new AbortController()
  const send = await connectToVault(settings, { host, files, env, stopped: stopping.signal })
  const token = await openToken({ host, env, send, files, logins, log }, settings)

  async function request(method: VaultRequest['method'], mount: VaultMount, path: string, options?: RequestOptions) {
    const first = { method, namespace: mount.namespace, path: mount.path + path, token: token.current(), ...options }
    try {
      return await send(first)
    } catch (error) {
      if (!hasStatus(error, 403)) throw error
      await token.recover()
      if (token.current() === first.token) throw error
      return send({ ...first, token: token.current() })
    }
  }

  const dataOf = (body: string): VaultData => (JSON.parse(body || '{}') as { data?: VaultData }).data ?? {}
  return {
    read: (mount, path) => request('GET', mount, path).then(dataOf),
    list: (mount, path) => request('GET', mount, path, { query: 'list=true' }).then(dataOf),
    write: (mount, path, data) => request('POST', mount, path, { data }).then(dataOf),
    generate: (mount, path, data) => request('POST', mount, path, { data, isNotRepeatable: true }).then(dataOf),
    delete: async (mount, path) => void (await request('DELETE', mount, path)),
    text: (mount, path) =>
      request('GET', mount, path).catch((error: unknown) =>
        hasStatus(error, 404) ? undefined : Promise.reject(error),
      ),
    stop() {
      stopping.abort()
      token.stop()
    },
  }
}
