/** Atomic writes of small files: after a crash, a file has either its old or its new content. */

import { constants } from 'node:fs'
import { appendFile, type FileHandle, open, readdir, readFile } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { assert } from '../../base/assert.ts'
import { ignoreError } from '../../base/ignore-error.ts'
import { changeFolder, rename, rm, syncFolder, unlink } from '../process/platform/files.ts'
import { diskError, hasCode } from './error.ts'
import { makeFolders } from './folders.ts'

/** Suffix of temporary files, which are ignored and may be deleted. */
export const UNFINISHED = '.tmp'

const FILE_MODE = 0o600
const FOLDER_MODE = 0o700

export interface Files {
  read(name: string): Promise<Uint8Array | undefined>
  write(name: string, bytes: Uint8Array): Promise<void>
  /** Rewrites the file with the result of `change`, unless the file is missing or the result is undefined. */
  change(name: string, change: (bytes: Uint8Array) => Uint8Array | undefined): Promise<void>
  append(name: string, bytes: Uint8Array): Promise<void>
  remove(name: string): Promise<void>
  list(folder: string): Promise<string[]>
  /** Resolves when all pending writes have finished. */
  settled(): Promise<void>
}

export function openFiles(root: string): Files {
  /** The last pending operation for each file. Operations on one file are serialized. */
  const pendingByName = new Map<string, Promise<void>>()

  function serialize(name: string, run: () => Promise<void>): Promise<void> {
    const operation = (pendingByName.get(name) ?? Promise.resolve()).then(run, run).finally(() => {
      if (pendingByName.get(name) === operation) pendingByName.delete(name)
    })
    pendingByName.set(name, operation)
    return operation
  }

  function pathOf(name: string): string {
    const parts = name.split('/')
    assert(
      parts.every((part) => part !== '' && part !== '.' && part !== '..' && !part.includes('\\')),
      `not a file name: ${name}`,
    )
    return join(root, ...parts)
  }

  async function read(name: string): Promise<Uint8Array | undefined> {
    const path = pathOf(name)
    try {
      return new Uint8Array(await readFile(path))
    } catch (error) {
      if (hasCode(error, 'ENOENT')) return undefined
      throw diskError(`file "${path}"`, error)
    }
  }

  async function write(name: string, bytes: Uint8Array): Promise<void> {
    const path = pathOf(name)
    try {
      await inFolder(path, () => writeFileDurably(path, bytes))
    } catch (error) {
      throw diskError(`file "${path}"`, error)
    }
  }

  return {
    read,
    write: (name, bytes) => serialize(name, () => write(name, bytes)),

    change: (name, change) =>
      serialize(name, async () => {
        const before = await read(name)
        const after = before && change(before)
        if (after !== undefined) await write(name, after)
      }),

    append: (name, bytes) =>
      serialize(name, async () => {
        const path = pathOf(name)
        try {
          await inFolder(path, () => appendFile(path, bytes, { mode: FILE_MODE }))
        } catch (error) {
          throw diskError(`file "${path}"`, error)
        }
      }),

    remove: (name) =>
      serialize(name, async () => {
        const path = pathOf(name)
        try {
          // A removal that is repeated after a failed fsync finds no file, and must sync all the same.
          await changeFolder(dirname(path), () =>
            unlink(path).catch((error: unknown) => {
              if (!hasCode(error, 'ENOENT')) throw error
            }),
          )
        } catch (error) {
          if (!hasCode(error, 'ENOENT')) throw diskError(`file "${path}"`, error)
        }
      }),

    async list(folder) {
      const path = pathOf(folder)
      try {
        const found = await readdir(path, { withFileTypes: true })
        return found
          .filter((entry) => entry.isFile() && !entry.name.endsWith(UNFINISHED))
          .map((entry) => entry.name)
          .sort()
      } catch (error) {
        if (hasCode(error, 'ENOENT')) return []
        throw diskError(`folder "${path}"`, error)
      }
    },

    async settled() {
      await Promise.allSettled(pendingByName.values())
    },
  }
}

/** Creates the file's directory if `write` finds none. */
async function inFolder(path: string, write: () => Promise<void>): Promise<void> {
  try {
    await write()
  } catch (error) {
    if (!hasCode(error, 'ENOENT')) throw error
    await makeFoldersDurably(dirname(path), FOLDER_MODE)
    await write()
  }
}

/**
 * Writes a temporary file, fsyncs it and renames it into place. On failure the old file is unchanged and the temporary
 * file is removed.
 */
export function writeFileDurably(path: string, bytes: Uint8Array): Promise<void> {
  return changeFolder(dirname(path), () => replaceFile(path, bytes))
}

async function replaceFile(path: string, bytes: Uint8Array): Promise<void> {
  const unfinished = path + UNFINISHED
  try {
    await withFile(unfinished, async (file) => {
      await file.writeFile(bytes)
      await file.sync()
    })
    await rename(unfinished, path)
  } catch (error) {
    await rm(unfinished, { force: true }).catch(
      ignoreError('the error that has caused this cleanup is the one to report'),
    )
    throw error
  }
}

/** Creates a directory and its missing parents, and syncs each new directory entry. */
export async function makeFoldersDurably(path: string, mode: number): Promise<void> {
  const first = await makeFolders(path, mode)
  if (first === undefined) return
  const existing = dirname(resolve(first))
  for (let created = resolve(path); created.length > existing.length; created = dirname(created)) {
    await syncFolder(dirname(created)).catch((error: unknown) => {
      // A parent directory with write but no read permission cannot be opened for fsync, so it is skipped.
      if (!hasCode(error, 'EACCES')) throw error
    })
  }
}

/** Creates or truncates a file, readable only by its owner, and closes it after `use`. */
export async function withFile<T>(path: string, use: (file: FileHandle) => Promise<T>): Promise<T> {
  const file = await open(path, constants.O_CREAT | constants.O_TRUNC | constants.O_WRONLY, FILE_MODE)
  try {
    return await use(file)
  } finally {
    await file.close()
  }
}
