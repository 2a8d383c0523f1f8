/**
 * Real pipes for what the programs say that this process starts. Node gives its children pairs of sockets, and on Linux
 * nobody can open a socket by its name: a script that writes to /dev/stdout or /dev/stderr would fail. A named pipe does
 * as well as any other, also without its name: an open descriptor of it leads there (proc(5), /proc/self/fd).
 */
import { execFile } from 'node:child_process'
import { closeSync, constants, openSync } from 'node:fs'
import { mkdtemp, rmdir, unlink } from 'node:fs/promises'
import { Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'

/** Names a file without opening it for reading or writing: whoever holds it is no end of the pipe (open(2)). */
const O_PATH = 0o10000000
/** Made at once, as each time takes another program. */
const BATCH = 16
const { O_NONBLOCK, O_RDONLY, O_WRONLY } = constants

/** Pipes that have no end open, each by a descriptor that leads to it. */
const free: number[] = []
let making: Promise<boolean> | undefined

export interface ChildPipe {
  /** The end for the child, to be given to `spawn`. */
  readonly fd: number
  /** Once the child has its own copy of that end, or there is no child: this process's end. */
  open(): Socket
}

/** What a child writes. @returns undefined where there are no such pipes: `'pipe'` must do then */
export async function outputPipe(): Promise<ChildPipe | undefined> {
  const anchor = await take()
  if (anchor === undefined) return undefined
  const ends = openEnds(anchor)
  if (ends === undefined) {
    free.push(anchor)
    return undefined
  }
  const { ours, fd } = ends
  return {
    fd,
    open() {
      closeSync(fd)
      const stream = new Socket({ fd: ours, readable: true, writable: false })
      let whole = false
      stream.once('end', () => {
        whole = true
      })
      // Without an end somebody still holds the other side, and would speak into what the next child says.
      stream.once('close', () => (whole ? free.push(anchor) : closeSync(anchor)))
      return stream
    },
  }
}

/** @returns undefined when the process is out of descriptors */
function openEnds(anchor: number): { ours: number; fd: number } | undefined {
  const path = `/proc/self/fd/${anchor}`
  let ours: number | undefined
  try {
    ours = openSync(path, O_RDONLY | O_NONBLOCK)
    // Only our end is non-blocking: a program that prints much expects backpressure.
    return { ours, fd: openSync(path, O_WRONLY) }
  } catch {
    if (ours !== undefined) closeSync(ours)
    return undefined
  }
}

async function take(): Promise<number | undefined> {
  while (free.length === 0) {
    making ??= make().finally(() => {
      making = undefined
    })
    if (!(await making)) return undefined
  }
  return free.pop()
}

async function make(): Promise<boolean> {
  if (process.platform !== 'linux') return false
  let folder: string | undefined
  let names: string[] = []
  try {
    folder = await mkdtemp(join(tmpdir(), 'consul-pipes-'))
    names = Array.from({ length: BATCH }, (_, n) => join(folder!, String(n)))
    await promisify(execFile)('mkfifo', ['-m', '600', ...names])
    for (const name of names) free.push(openSync(name, O_PATH))
    return true
  } catch {
    // No writable folder, no such program, or no descriptors for the whole batch.
    return free.length > 0
  } finally {
    // By name: listing the folder would need a descriptor.
    await Promise.allSettled(names.map((name) => unlink(name)))
    if (folder !== undefined) await rmdir(folder).catch(() => {})
  }
}
