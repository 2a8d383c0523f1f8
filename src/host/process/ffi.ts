/** Loads `node:ffi` (Node 26 and later), through which system functions that Node has no API for are called. */
import { isLinux } from './platform/os.ts'

export interface Ffi {
  /** @param path null for the libraries of this process. @throws if a function is missing */
  dlopen<Functions>(
    path: string | null,
    signatures: Record<keyof Functions, { arguments: string[]; return: string }>,
  ): { lib: object; functions: Functions }
  /** @returns the symbol's address. @throws if it is missing */
  dlsym(lib: object, name: string): bigint
  /** @returns the address of the bytes, which is valid while they are reachable */
  getRawPointer(bytes: Uint8Array): bigint
  toBuffer(address: bigint, length: number, copy: boolean): Buffer
}

/** Returns undefined if `node:ffi` is unavailable or the platform is not Linux. */
export function loadFfi(): Ffi | undefined {
  return isLinux ? importFfi() : undefined
}

const FUNCTIONS = ['dlopen', 'dlsym', 'getRawPointer', 'toBuffer'] as const satisfies (keyof Ffi)[]

/** Returns undefined if `node:ffi` is missing or forbidden, or if its experimental interface has changed. */
export function importFfi(): Ffi | undefined {
  // The experimental-feature warning is of no use to an operator.
  const { emitWarning } = process
  process.emitWarning = () => {}
  try {
    const ffi = process.getBuiltinModule('node:ffi') as unknown as Ffi | undefined
    return FUNCTIONS.every((name) => typeof ffi?.[name] === 'function') ? ffi : undefined
  } catch {
    return undefined
  } finally {
    process.emitWarning = emitWarning
  }
}
