/**
 * The gossip keyring files: `serf/local.keyring` and, on servers, `serf/remote.keyring`. Each is a JSON list of base64
 * keys, primary first. The configured key only initializes a file; afterwards the file takes precedence, because key
 * changes are written to it. Source: Consul's agent/keyring.go.
 */

import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import { decodeBase64 } from '../../../base/text/base64.ts'
import type { Disk } from '../../../host/host.ts'
import { isKeySize } from '../../../wire/gossip/crypto.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import type { PoolName } from './pool.ts'

const FILES: Record<PoolName, string> = { lan: 'serf/local.keyring', wan: 'serf/remote.keyring' }

export interface PoolKeys {
  /** Primary key first; empty for unencrypted gossip. */
  keys: readonly Uint8Array[]
  /** Persists the keys, if the keyring file is enabled. */
  save(keys: readonly Uint8Array[]): Promise<void>
}

const NOT_SAVED = async (): Promise<void> => {}

type Config = Pick<RuntimeConfig, 'gossip' | 'dataDir'>

export async function hasGossipKey({ gossip }: Config, disk: Disk): Promise<boolean> {
  return gossip.key !== undefined || (gossip.keyringFile && (await disk.readFile(FILES.lan)) !== undefined)
}

/** @returns undefined without a keyring file. @throws if it is invalid */
export async function storedLanKeys(
  { gossip }: Config,
  disk: Pick<Disk, 'readFile'>,
): Promise<Uint8Array[] | undefined> {
  const stored = gossip.keyringFile ? await disk.readFile(FILES.lan) : undefined
  return stored && parseKeys(stored, FILES.lan)
}

/** @throws if the keyring file is invalid */
export async function loadKeyring(pool: PoolName, config: Config, disk: Disk, log: Log): Promise<PoolKeys> {
  const { keys, save } = await readKeyring(pool, config, disk, log)
  const hide = (all: readonly Uint8Array[]) => {
    for (const key of all) log.secrets.hide(toBase64(key))
  }
  hide(keys)
  return {
    keys,
    save(changed) {
      hide(changed)
      return save(changed)
    },
  }
}

async function readKeyring(pool: PoolName, { gossip, dataDir }: Config, disk: Disk, log: Log): Promise<PoolKeys> {
  const configured = gossip.key
  if (!gossip.keyringFile) return { keys: configured === undefined ? [] : [configured], save: NOT_SAVED }
  const name = FILES[pool]
  const save = (keys: readonly Uint8Array[]) =>
    disk.writeFile(name, Buffer.from(JSON.stringify(keys.map(toBase64), null, 2)))
  const stored = await disk.readFile(name)
  if (stored === undefined) {
    if (configured === undefined) return { keys: [], save: NOT_SAVED }
    await disk.writeFile(name, Buffer.from(JSON.stringify([toBase64(configured)])))
    return { keys: [configured], save }
  }
  try {
    const keys = parseKeys(stored, `${dataDir}/${name}`)
    if (configured !== undefined && !keys.some((key) => Buffer.compare(key, configured) === 0)) {
      const keyring = pool.toUpperCase()
      log.warn(" keyring doesn't include key provided with -encrypt, using keyring", { keyring })
    }
    return { keys, save }
  } catch (error) {
    throw new Error(`Failed to configure keyring: ${messageOf(error)}`, { cause: error })
  }
}

/** @throws Error if the bytes are not those of a keyring file */
export function parseKeys(bytes: Uint8Array, path: string): Uint8Array[] {
  const found: unknown = JSON.parse(Buffer.from(bytes).toString())
  if (!Array.isArray(found) || !found.every((key) => typeof key === 'string')) {
    throw new Error(`${path} is not a list of keys`)
  }
  if (found.length === 0) throw new Error(`no keys present in keyring: ${path}`)
  return found.map((key: string) => {
    const decoded = decodeBase64(key)
    if (!decoded.ok) throw new Error(decoded.problem)
    if (!isKeySize(decoded.bytes.length)) throw new Error('key size must be 16, 24 or 32 bytes')
    return decoded.bytes
  })
}

function toBase64(key: Uint8Array): string {
  return Buffer.from(key).toString('base64')
}
