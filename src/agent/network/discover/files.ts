/** Finds and reads credential files. They are read for each lookup, so that rotated credentials take effect. */
import { createReadStream } from 'node:fs'
import { codeOf, openError } from '../../../base/errno.ts'
import { homeDirectory } from '../../../host/process/home.ts'
import type { ProviderDeps } from './provider.ts'

const FILE_BYTES_MAX = 1 << 20

export function homeOf({ env }: ProviderDeps): string {
  return homeDirectory(env)
}

/** @returns undefined if there is no such file */
export async function readOptionalFile(path: string): Promise<string | undefined> {
  const chunks: Buffer[] = []
  try {
    for await (const chunk of createReadStream(path, { end: FILE_BYTES_MAX })) chunks.push(chunk)
  } catch (error) {
    if (codeOf(error) === 'ENOENT' || codeOf(error) === 'ENOTDIR') return undefined
    throw new Error(openError(error, path), { cause: error })
  }
  const bytes = Buffer.concat(chunks)
  if (bytes.length > FILE_BYTES_MAX) throw new Error(`${path} exceeds ${FILE_BYTES_MAX} bytes`)
  return bytes.toString()
}

export async function readRequiredFile(path: string): Promise<string> {
  const text = await readOptionalFile(path)
  if (text === undefined) throw new Error(`open ${path}: no such file or directory`)
  return text
}

/** Reads a file that holds only a token. */
export async function readTokenFile(path: string, deps: ProviderDeps): Promise<string> {
  const token = (await readRequiredFile(path)).trim()
  deps.hide(token)
  return token
}
