/**
 * The file with the keys of encryption at rest: each 32 bytes in base64, as `consul keygen` prints them, on a line of its
 * own. The first one counts; the others still open what they sealed. Lines that begin with # say something to people.
 */
import { hkdfSync } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { textOfFile } from '../../base/file-text.ts'
import { DiskError, diskError } from '../disk/error.ts'

const KEY = /^[A-Za-z0-9+/]{43}=$/
/** Thousands of keys would fit. */
const FILE_BYTES_MAX = 1 << 20

export interface MasterKey {
  /** Tells it from others, and nothing about it. */
  id: string
  secret: Uint8Array
}

/**
 * @returns at least one
 * @throws DiskError that names the file, and no key
 */
export async function readKeyFile(path: string): Promise<MasterKey[]> {
  const what = `encryption key file "${path}"`
  let bytes: Uint8Array
  try {
    bytes = await readFile(path)
  } catch (error) {
    throw diskError(what, (error as { code?: unknown }).code === 'ENOENT' ? new Error('there is no such file') : error)
  }
  if (bytes.length > FILE_BYTES_MAX) throw new DiskError('io', `${what}: it has ${bytes.length} bytes`)
  const keys: MasterKey[] = []
  for (const [at, line] of textOfFile(bytes)
    .split(/\r\n|\r|\n/)
    .entries()) {
    const text = line.trim()
    if (text === '' || text.startsWith('#')) continue
    if (!KEY.test(text)) {
      const expected = '32 bytes in base64, as "consul keygen" prints them'
      throw new DiskError('io', `${what}: line ${at + 1} is no key: ${expected}, are expected`)
    }
    keys.push(masterKey(Buffer.from(text, 'base64')))
  }
  if (keys.length === 0) throw new DiskError('io', `${what}: it holds no key. "consul keygen" makes one`)
  return keys
}

export function masterKey(secret: Uint8Array): MasterKey {
  return { id: Buffer.from(hkdfSync('sha256', secret, '', 'proconsul: name of a key', 6)).toString('hex'), secret }
}
