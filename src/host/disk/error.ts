/** What a data directory or a disk refuses, told apart for callers and said in words for the operator. */
import { messageOf } from '../../base/message-of.ts'

export type DiskFault =
  /** Another process, or another agent in this one, holds the directory. */
  | 'in-use'
  /** The path is not a directory. */
  | 'not-a-directory'
  /** This user may not read or write it. */
  | 'permission'
  /** The directory belongs to another program, or to a later Proconsul. */
  | 'foreign'
  /** What is stored is not what was written. */
  | 'corrupt'
  | 'full'
  /** The process or the system is out of file descriptors or memory: the data is not at fault. */
  | 'exhausted'
  /** Anything else that the operating system refuses. */
  | 'io'
  /** A log write that does not follow what is on disk, because a write before it failed. */
  | 'out-of-order'
  | 'closed'

export class DiskError extends Error {
  override name = 'DiskError'
  readonly fault: DiskFault
  constructor(fault: DiskFault, message: string, options?: ErrorOptions) {
    super(message, options)
    this.fault = fault
  }
}

const FAULTS: Record<string, [DiskFault, string]> = {
  EACCES: ['permission', 'permission denied'],
  EPERM: ['permission', 'permission denied'],
  EROFS: ['permission', 'the file system is read-only'],
  ENOTDIR: ['not-a-directory', 'it, or a folder on the way to it, is a file'],
  EEXIST: ['not-a-directory', 'it is a file, or a link to nowhere'],
  ENOENT: ['io', 'nothing can be made there'],
  ENOSPC: ['full', 'no space left on the disk'],
  EDQUOT: ['full', 'the disk quota is used up'],
  EMFILE: ['exhausted', 'too many open files: raise the limit of the process (ulimit -n)'],
  ENFILE: ['exhausted', 'too many open files in the system'],
  ENOMEM: ['exhausted', 'out of memory'],
}

/** Advice for a data directory that cannot be used. The damaged directory may be the only copy of some writes. */
export const REPLACE_DATA_DIR =
  'Copy the data directory to a safe place first. Then start this server on a new data directory: ' +
  'it gets the state from the other servers, or from a snapshot that you restore'

/** @param what names the file or directory, as a sentence's beginning */
export function diskError(what: string, error: unknown): DiskError {
  if (error instanceof DiskError) return error
  const code = (error as { code?: unknown } | null)?.code
  const [fault, why] = (typeof code === 'string' ? FAULTS[code] : undefined) ?? ['io', messageOf(error)]
  return new DiskError(fault, `${what}: ${why}`, { cause: error })
}

/** Whether a failed read says nothing about the data, which must then not be treated as lost or corrupt. */
export function isEnvironmental(error: unknown): boolean {
  const { fault } = diskError('', error)
  return fault === 'exhausted' || fault === 'permission'
}

export function hasCode(error: unknown, code: string): boolean {
  return (error as { code?: unknown } | null)?.code === code
}
