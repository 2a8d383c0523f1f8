/**
 * V8's code caches of the chunks. Reading a cache takes a sixth of the time of compiling. A cache only affects speed,
 * so every failure here is ignored.
 */

import type { Script } from 'node:vm'
import { attempt } from '../../base/attempt.ts'
import { ignoreError } from '../../base/ignore-error.ts'
import { CODE_CACHE_SUFFIX } from './names.ts'
import { encodePack, type Pack, packInMemory, packOnDisk } from './pack.ts'

export interface CodeCache {
  read(chunk: string): Buffer | undefined
  /** Called for each chunk that had no cache, or one that V8 rejected. */
  onCompiled?(chunk: string, script: Script): void
  /** Stores the caches of those chunks. Later chunks are compiled from their source. */
  save?(): Promise<void>
}

/** The cache that the build has recorded (scripts/compile.ts). It needs no writable directory. */
export function builtCodeCache(pack: Pack | undefined): CodeCache {
  return { read: (chunk) => attempt(() => pack?.read(chunk)) }
}

const CHECKSUM_BYTES = 4
/** The number of other builds whose caches stay in the user's directory. Each has about 5 MB. */
const OTHER_CACHES_MAX = 3

/**
 * A cache in the user's directory, for a Node.js other than that of the build. Saving it adds the chunks that were
 * missing. Each member begins with a checksum, because V8 would run damaged code.
 */
export function userCodeCache(folder: string, file: string): CodeCache {
  const { crc32 } = process.getBuiltinModule('node:zlib')
  const path = `${folder}/${file}`
  let saved = attempt(() => packOnDisk(path))
  const compiled = new Map<string, Script>()
  let closing: Promise<void> | undefined

  function memberOf(script: Script): Uint8Array {
    const code = script.createCachedData()
    const checksum = Buffer.alloc(CHECKSUM_BYTES)
    checksum.writeUInt32LE(crc32(code))
    return Buffer.concat([checksum, code])
  }

  async function saveAndClose(): Promise<void> {
    // This must precede the first `await`, after which the flags of V8 may have changed.
    const added = new Map([...compiled].map(([chunk, script]) => [chunk, memberOf(script)]))
    compiled.clear()
    saved?.close()
    saved = undefined
    if (added.size === 0) return
    await addMembers(path, added)
    await removeOtherCaches(folder, file)
  }

  return {
    read(chunk) {
      const member = attempt(() => saved?.read(chunk))
      if (member === undefined || member.length <= CHECKSUM_BYTES) return undefined
      const code = member.subarray(CHECKSUM_BYTES)
      return member.readUInt32LE() === crc32(code) ? code : undefined
    },
    onCompiled(chunk, script) {
      if (closing === undefined) compiled.set(chunk, script)
    },
    save() {
      closing ??= saveAndClose().catch(ignoreError('without the cache, the next start is merely slower'))
      return closing
    },
  }
}

/** It is asynchronous, so that a hung home directory does not stall a running agent. */
async function addMembers(path: string, added: Map<string, Uint8Array>): Promise<void> {
  const { readFile, rename, rm, writeFile } = process.getBuiltinModule('node:fs/promises')
  // Another process may have added chunks meanwhile.
  const existing = await readFile(path)
    .then((bytes) => membersOf(packInMemory(bytes)))
    .catch(() => [])
  const temporary = `${path}.${process.pid}`
  try {
    await writeFile(temporary, encodePack(new Map([...existing, ...added])), { flag: 'wx', mode: 0o600 })
    await rename(temporary, path)
  } finally {
    await rm(temporary, { force: true })
  }
}

/** Also removes the temporary files that killed processes of other builds have left. */
async function removeOtherCaches(folder: string, own: string): Promise<void> {
  const { readdir, rm, stat } = process.getBuiltinModule('node:fs/promises')
  const isOtherCache = (file: string) => file.includes(CODE_CACHE_SUFFIX) && !file.startsWith(own)
  const paths = (await readdir(folder)).filter(isOtherCache).map((file) => `${folder}/${file}`)
  const caches = await Promise.all(paths.map(async (path) => ({ path, writtenAt: (await stat(path)).mtimeMs })))
  const newestFirst = caches.sort((a, b) => b.writtenAt - a.writtenAt)
  for (const { path } of newestFirst.slice(OTHER_CACHES_MAX)) await rm(path, { force: true })
}

function membersOf(pack: Pack): Map<string, Uint8Array> {
  return new Map(pack.names().map((name) => [name, pack.read(name)!]))
}
