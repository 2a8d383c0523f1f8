/** Runs a real Vault (`REAL_VAULT`) on 127.0.0.1, with telemetry off. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { freePorts } from './process.ts'
import { installed, needs } from './programs.ts'
import { makeUntil } from './until.ts'

export const VAULT = process.env.REAL_VAULT || installed('vault-nomad', 'bin/vault')
/** For the `skip` option of tests. */
export const NO_VAULT = VAULT === undefined && needs('vault-nomad')

export interface VaultServer {
  address: string
  /** The root token. */
  token: string
  /**
   * Calls the API with the root token.
   * @returns the response body; rejects for an error status
   */
  api<T = { data: Record<string, string> }>(method: string, path: string, body?: object): Promise<T>
  /** Its stdout and stderr so far. */
  output(): string
  /** @param signal SIGKILL by default */
  stop(signal?: NodeJS.Signals): Promise<void>
}

const DEV_TOKEN = 'the-token-of-tests'
const COMMON = {
  disable_mlock: true,
  telemetry: { disable_hostname: true, prometheus_retention_time: '0s', usage_gauge_period: 'none' },
}

/**
 * Starts Vault in dev mode.
 * @param listeners in addition to the plain HTTP one: the settings of a TCP listener, or `{ unix: settings }`
 */
export async function startVault(listeners: object[] = [], env: Record<string, string> = {}): Promise<VaultServer> {
  const address = `127.0.0.1:${(await freePorts()).http}`
  const args = ['-dev', '-dev-no-store-token', `-dev-root-token-id=${DEV_TOKEN}`, `-dev-listen-address=${address}`]
  const config = {
    disable_clustering: true,
    ...(listeners.length > 0 && { listener: listeners.map((each) => ('unix' in each ? each : { tcp: each })) }),
  }
  // Dev mode mounts this last.
  return launch(address, args, config, 'sys/mounts/secret/tune', env)
}

/**
 * Starts a sealed node of a cluster.
 * @param config has at least `storage`
 */
export async function startVaultNode(config: object): Promise<VaultServer> {
  const ports = await freePorts()
  const [address, cluster_address] = [`127.0.0.1:${ports.http}`, `127.0.0.1:${ports.server}`]
  const own = {
    api_addr: `http://${address}`,
    cluster_addr: `https://${cluster_address}`,
    listener: [{ tcp: { address, cluster_address, tls_disable: true } }],
  }
  return launch(address, [], { ...own, ...config }, 'sys/seal-status')
}

/** An active node and a standby that redirects to it, as standbys do without request forwarding. */
export async function startVaultPair(consulAddress: string): Promise<{ active: VaultServer; standby: VaultServer }> {
  const storage = { consul: { address: consulAddress, disable_registration: 'true' } }
  const startNode = () => startVaultNode({ disable_clustering: true, storage })
  const active = await startNode()
  let standby: VaultServer | undefined
  try {
    standby = await startNode()
    const shares = { secret_shares: 1, secret_threshold: 1 }
    const { keys, root_token } = await active.api<{ keys: string[]; root_token: string }>('PUT', 'sys/init', shares)
    for (const node of [active, standby]) {
      node.token = root_token
      await node.api('PUT', 'sys/unseal', { key: keys[0] })
      await makeUntil(60_000)('Vault has an active node', async () => !!(await node.api('GET', 'sys/mounts')))
    }
    return { active, standby }
  } catch (error) {
    await Promise.all([active.stop(), standby?.stop()])
    throw error
  }
}

async function launch(
  address: string,
  args: string[],
  config: object,
  readyPath: string,
  env = {},
): Promise<VaultServer> {
  const home = mkdtempSync(join(tmpdir(), 'proconsul-vault-'))
  writeFileSync(join(home, 'vault.json'), JSON.stringify({ ...COMMON, ...config }))
  const child = spawn(VAULT!, ['server', `-config=${join(home, 'vault.json')}`, ...args], {
    // One of Vault's database drivers would otherwise look for a session bus.
    env: { HOME: home, DBUS_SESSION_BUS_ADDRESS: 'disabled:', ...env },
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += chunk))
  const closed = once(child, 'close')
  const server: VaultServer = {
    address: `http://${address}`,
    token: DEV_TOKEN,
    async api(method, path, body) {
      const headers = { 'X-Vault-Token': server.token }
      const response = await fetch(`${server.address}/v1/${path}`, {
        method,
        headers,
        body: body ? JSON.stringify(body) : null,
      })
      const text = await response.text()
      if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${text}`)
      return JSON.parse(text || '{}')
    },
    output: () => output,
    async stop(signal = 'SIGKILL') {
      child.kill(signal)
      await closed
      rmSync(home, { recursive: true, force: true })
    },
  }
  try {
    await makeUntil(60_000, () => output)('Vault is up', async () => !!(await server.api('GET', readyPath)))
  } catch (error) {
    await server.stop()
    throw error
  }
  return server
}
