/**
 * Reads the master keys for encryption at rest. Each line holds 32 bytes in base64, as printed by `consul keygen`. The
 * first key encrypts, and the others are only used to decrypt. Lines starting with # are comments.
 */
import { hkdfSync } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { textOfFile } from '../../base/text/file-text.ts'
import { DiskError, diskError } from '../disk/error.ts'

const KEY = /^[A-Za-z0-9+/]{43}=$/
/** Enough for thousands of keys. */
const FILE_BYTES_MAX = 1 << 20

export interface MasterKey {
  /** A fingerprint that identifies the key without revealing it. */
  id: string
  secret: Uint8Array
}

/**
 * @returns at least one key
 * @throws DiskError, whose message names the file but never contains a key
 */
export async function readKeyFile(path: string): Promise<MasterKey[]> {
  const what = `encryption key file "${path}"`
  let bytes: Uint8Array
  try {
    bytes = await readFile(path)
  } catch (error) {
    if (KEY.test(path.trim())) {
      throw new DiskError('io', 'encryption key file: expected the path of a file, not the key itself')
    }
    throw diskError(what, (error as { code?: unknown }).code === 'ENOENT' ? new Error('no such file') : error)
  }
  if (bytes.length > FILE_BYTES_MAX) throw new DiskError('io', `${what}: too large (${bytes.length} bytes)`)
  const keys: MasterKey[] = []
  const content = textOfFile(bytes, (reason) => new DiskError('io', `${what}: ${reason}`))
  for (const [at, line] of content.split(/\r\n|\r|\n/).entries()) {
    const text = line.trim()
    if (text === '' || text.startsWith('#')) continue
    if (!KEY.test(text)) {
      const expected = '32 bytes in base64, as printed by "consul keygen"'
      throw new DiskError('io', `${what}: line ${at + 1} is not a valid key: expected ${expected}`)
    }
    keys.push(masterKey(Buffer.from(text, 'base64')))
  }
  if (keys.length === 0) throw new DiskError('io', `${what}: contains no key. Generate one with "consul keygen"`)
  return keys
}

export function masterKey(secret: Uint8Array): MasterKey {
  return { id: Buffer.from(hkdfSync('sha256', secret, '', 'proconsul: name of a key', 6)).toString('hex'), secret }
}
