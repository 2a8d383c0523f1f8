/** Errors of the data directory and the disk, with a kind for callers and a message for operators. */
import { messageOf } from '../../base/message-of.ts'

export type DiskErrorKind =
  /** Another process, or another agent in this one, holds the directory. */
  | 'in-use'
  | 'not-a-directory'
  /** The user lacks read or write permission. */
  | 'permission'
  /** The directory belongs to another program or to a newer Proconsul. */
  | 'foreign'
  /** The stored data is damaged. */
  | 'corrupt'
  | 'full'
  /** The process or the system is out of file descriptors or memory: the data is not at fault. */
  | 'exhausted'
  /** Any other system error. */
  | 'io'
  /** A log write does not continue the log on disk, because an earlier write failed. */
  | 'out-of-order'
  | 'closed'

export class DiskError extends Error {
  override name = 'DiskError'
  readonly kind: DiskErrorKind
  constructor(kind: DiskErrorKind, message: string, options?: ErrorOptions) {
    super(message, options)
    this.kind = kind
  }
}

const BY_ERRNO: Record<string, [DiskErrorKind, string]> = {
  EACCES: ['permission', 'permission denied'],
  EPERM: ['permission', 'permission denied'],
  EROFS: ['permission', 'the file system is read-only'],
  ENOTDIR: ['not-a-directory', 'the path or one of its parents is not a directory'],
  EEXIST: ['not-a-directory', 'the path is a file or a dangling symlink'],
  ENOENT: ['io', 'no such file or directory'],
  ENOSPC: ['full', 'no space left on the disk'],
  EDQUOT: ['full', 'disk quota exceeded'],
  EMFILE: ['exhausted', 'too many open files: raise the limit of the process (ulimit -n)'],
  ENFILE: ['exhausted', 'too many open files in the system'],
  ENOMEM: ['exhausted', 'out of memory'],
}

/** Advice for a data directory that cannot be used. The damaged directory may be the only copy of some writes. */
export const REPLACE_DATA_DIR =
  'Copy the data directory to a safe place first. Then start this server on a new data directory: ' +
  'it gets the state from the other servers, or from a snapshot that you restore'

/** @param what the file or directory, used as the message prefix */
export function diskError(what: string, error: unknown): DiskError {
  if (error instanceof DiskError) return error
  const code = (error as { code?: unknown } | null)?.code
  const [kind, reason] = (typeof code === 'string' ? BY_ERRNO[code] : undefined) ?? ['io', messageOf(error)]
  return new DiskError(kind, `${what}: ${reason}`, { cause: error })
}

/**
 * Whether a read failed for lack of permissions, file descriptors or memory. The data may be intact, so it must not be
 * treated as lost or corrupt.
 */
export function isEnvironmental(error: unknown): boolean {
  const { kind } = diskError('', error)
  return kind === 'exhausted' || kind === 'permission'
}

export function hasCode(error: unknown, code: string): boolean {
  return (error as { code?: unknown } | null)?.code === code
}
