/** An authenticated client for the parts of Vault's HTTP API that a CA needs (pki, sys/mounts). */
import type { Log } from '../../base/log.ts'
import type { Host } from '../../host/host.ts'
import { connectToVault, hasStatus, type VaultData, type VaultRequest } from './vault-connection.ts'
import { type FilePolicy, restrictedFiles } from './vault-files.ts'
import type { Environment, VaultPlace, VaultSettings } from './vault-settings.ts'
import { type LoginCache, openToken } from './vault-token.ts'

export interface VaultClient {
  /** @param path below the mount. @returns the response's `data`; rejects with Vault's error message */
  read(place: VaultPlace, path: string): Promise<VaultData>
  write(place: VaultPlace, path: string, data: VaultData): Promise<VaultData>
  delete(place: VaultPlace, path: string): Promise<void>
  /** The raw body, such as PEM. @returns undefined if nothing is mounted there */
  text(place: VaultPlace, path: string): Promise<string | undefined>
  stop(): void
}

export interface VaultClientDeps {
  host: Pick<Host, 'now' | 'wake' | 'ask'>
  env: Environment
  filePolicy: FilePolicy
  logins: LoginCache
  log: Log
}

/** Rejects if the settings name a forbidden file, or Vault is unreachable or refuses the credentials. */
export async function openVault(settings: VaultSettings, deps: VaultClientDeps): Promise<VaultClient> {
  const { host, env, filePolicy, logins, log } = deps
  const files = await restrictedFiles(settings, filePolicy, log)
  const send = await connectToVault(host, settings, files, env)
  const token = await openToken({ host, send, files, logins, log }, settings)

  async function request(method: VaultRequest['method'], place: VaultPlace, path: string, data?: VaultData) {
    const first = { method, namespace: place.namespace, path: place.path + path, token: token.current(), data }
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
    read: (place, path) => request('GET', place, path).then(dataOf),
    write: (place, path, data) => request('POST', place, path, data).then(dataOf),
    delete: async (place, path) => void (await request('DELETE', place, path)),
    text: (place, path) =>
      request('GET', place, path).catch((error: unknown) =>
        hasStatus(error, 404) ? undefined : Promise.reject(error),
      ),
    stop: token.stop,
  }
}
