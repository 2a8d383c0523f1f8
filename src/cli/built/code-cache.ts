/**
 * V8's code caches of the chunks. Reading a cache takes a sixth of the time of compiling. A cache only affects speed,
 * so every failure here is ignored.
 */
import type { Script } from 'node:vm'
import { attempt } from '../../base/attempt.ts'
import { encodePack, type Pack, packInMemory, packOnDisk } from './pack.ts'

const { readFileSync, renameSync, rmSync, writeFileSync } = process.getBuiltinModule('node:fs')

export interface CodeCache {
  read(chunk: string): Buffer | undefined
  /** Called for each chunk that had no cache, or one that V8 rejected. */
  onCompiled?(chunk: string, script: Script): void
  /** Later chunks are compiled from their source. */
  close(): void
}

/** The cache that the build has recorded (scripts/compile.ts). It needs no writable directory. */
export function builtCodeCache(opened: Pack | undefined): CodeCache {
  let pack = opened
  return {
    read: (chunk) => attempt(() => pack?.read(chunk)),
    close() {
      pack?.close()
      pack = undefined
    },
  }
}

const CHECKSUM_BYTES = 4

/**
 * A cache in the user's directory, for a Node.js other than that of the build. Closing it adds the chunks that were
 * missing. Each member begins with a checksum, because V8 would run damaged code.
 */
export function userCodeCache(path: string): CodeCache {
  const { crc32 } = process.getBuiltinModule('node:zlib')
  const saved = builtCodeCache(attempt(() => packOnDisk(path)))
  let compiled: Map<string, Script> | undefined = new Map()

  function save(scripts: Map<string, Script>): void {
    // Another process may have added chunks meanwhile.
    const members = attempt(() => membersOf(packInMemory(readFileSync(path)))) ?? new Map<string, Uint8Array>()
    for (const [chunk, script] of scripts) {
      const code = script.createCachedData()
      const checksum = Buffer.alloc(CHECKSUM_BYTES)
      checksum.writeUInt32LE(crc32(code))
      members.set(chunk, Buffer.concat([checksum, code]))
    }
    const temporary = `${path}.${process.pid}`
    try {
      writeFileSync(temporary, encodePack(members), { flag: 'wx', mode: 0o600 })
      renameSync(temporary, path)
    } finally {
      rmSync(temporary, { force: true })
    }
  }

  return {
    read(chunk) {
      const member = saved.read(chunk)
      if (member === undefined || member.length <= CHECKSUM_BYTES) return undefined
      const code = member.subarray(CHECKSUM_BYTES)
      return member.readUInt32LE() === crc32(code) ? code : undefined
    },
    onCompiled: (chunk, script) => void compiled?.set(chunk, script),
    close() {
      saved.close()
      const scripts = compiled
      compiled = undefined
      if (scripts !== undefined && scripts.size > 0) attempt(() => save(scripts))
    },
  }
}

function membersOf(pack: Pack): Map<string, Uint8Array> {
  return new Map(pack.names().map((name) => [name, pack.read(name)!]))
}
