/**
 * Go's words for what an operating system refuses: users of Consul know them, and look for them in logs and outputs. They
 * are Linux's own in small letters; Node's differ in some. Source: Go's syscall/zerrors_linux_amd64.go.
 */
import { messageOf } from './message-of.ts'

const WORDS: Record<string, string> = {
  E2BIG: 'argument list too long',
  EACCES: 'permission denied',
  EADDRINUSE: 'address already in use',
  EADDRNOTAVAIL: 'cannot assign requested address',
  EAFNOSUPPORT: 'address family not supported by protocol',
  EAGAIN: 'resource temporarily unavailable',
  EBADF: 'bad file descriptor',
  EBUSY: 'device or resource busy',
  ECONNABORTED: 'software caused connection abort',
  ECONNREFUSED: 'connection refused',
  ECONNRESET: 'connection reset by peer',
  EEXIST: 'file exists',
  EHOSTDOWN: 'host is down',
  EHOSTUNREACH: 'no route to host',
  EINVAL: 'invalid argument',
  EIO: 'input/output error',
  EISDIR: 'is a directory',
  ELOOP: 'too many levels of symbolic links',
  EMFILE: 'too many open files',
  EMSGSIZE: 'message too long',
  ENAMETOOLONG: 'file name too long',
  ENETDOWN: 'network is down',
  ENETUNREACH: 'network is unreachable',
  ENFILE: 'too many open files in system',
  ENOBUFS: 'no buffer space available',
  ENOENT: 'no such file or directory',
  ENOEXEC: 'exec format error',
  ENOMEM: 'cannot allocate memory',
  ENOSPC: 'no space left on device',
  ENOTCONN: 'transport endpoint is not connected',
  ENOTDIR: 'not a directory',
  ENOTEMPTY: 'directory not empty',
  ENOTSUP: 'operation not supported',
  EPERM: 'operation not permitted',
  EPIPE: 'broken pipe',
  EPROTONOSUPPORT: 'protocol not supported',
  EROFS: 'read-only file system',
  ETIMEDOUT: 'connection timed out',
  ETXTBSY: 'text file busy',
  // Of looking a name up; from Go's net package, which asks servers itself.
  ENOTFOUND: 'no such host',
  EAI_AGAIN: 'no such host',
}

/** Without the code and the call that Node puts around it. @returns the error's own message when it is not the system's */
export function systemWords(error: unknown): string {
  return wordsOfCode(codeOf(error)) ?? messageOf(error)
}

/** Why a file could not be read, in Go's words: `open /x: no such file or directory`. */
export function openError(error: unknown, path: string): string {
  const code = codeOf(error)
  const why = wordsOfCode(code)
  if (why === undefined) return messageOf(error)
  return `${code === 'EISDIR' ? 'read' : 'open'} ${path}: ${why}`
}

/** @returns undefined for what is no code of the system's, or of no words here */
export function wordsOfCode(code: string | undefined): string | undefined {
  return code !== undefined && Object.hasOwn(WORDS, code) ? WORDS[code] : undefined
}

/** Such as "ENOENT". @returns undefined for an error without one */
export function codeOf(error: unknown): string | undefined {
  const code = typeof error === 'object' && error !== null && 'code' in error ? error.code : undefined
  return typeof code === 'string' ? code : undefined
}
