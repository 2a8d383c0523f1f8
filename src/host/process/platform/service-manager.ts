/**
 * The connection to the Windows service control manager, through `node:ffi`. Windows calls a service's entry point and
 * its control handler on threads of its own, where JavaScript cannot run. So both are a few instructions that set a
 * flag, which the main thread polls. Source: the Win32 documentation of StartServiceCtrlDispatcherW.
 */
import { type Ffi, importFfi } from '../ffi.ts'
import { isWindows } from './os.ts'

export interface ServiceManager {
  /** `none` if the service manager did not start this process. */
  connection(): 'pending' | 'connected' | 'none'
  /** Whether this control has ever arrived. */
  received(control: number): boolean
  /** SetServiceStatus. The first call registers the control handler. */
  report(state: number, acceptedControls: number, waitHintMs: number): void
}

const signature = (result: string, ...parameters: string[]) => ({ arguments: parameters, return: result })
const KERNEL32 = {
  VirtualAlloc: signature('pointer', 'pointer', 'u64', 'u32', 'u32'),
  VirtualProtect: signature('i32', 'pointer', 'u64', 'u32', 'pointer'),
  CreateThread: signature('pointer', 'pointer', 'u64', 'pointer', 'pointer', 'u32', 'pointer'),
  WaitForSingleObject: signature('u32', 'pointer', 'u32'),
}
interface Kernel32 {
  VirtualAlloc(address: null, bytes: bigint, type: number, protection: number): bigint
  VirtualProtect(address: bigint, bytes: bigint, protection: number, previous: Uint32Array): number
  CreateThread(security: null, stackBytes: bigint, start: bigint, argument: bigint, flags: number, id: null): bigint
  WaitForSingleObject(handle: bigint, timeoutMs: number): number
}
const ADVAPI32 = {
  RegisterServiceCtrlHandlerW: signature('pointer', 'pointer', 'pointer'),
  SetServiceStatus: signature('i32', 'pointer', 'pointer'),
}
interface Advapi32 {
  RegisterServiceCtrlHandlerW(name: bigint, handler: bigint): bigint
  SetServiceStatus(handle: bigint, status: Uint32Array): number
}

const MEM_COMMIT_AND_RESERVE = 0x3000
const PAGE_READWRITE = 0x04
const PAGE_EXECUTE_READ = 0x20
const PAGE_BYTES = 4096
const WAIT_TIMEOUT = 258
const SERVICE_WIN32_OWN_PROCESS = 0x10
/** One for each value of a byte. */
const FLAGS = 256

/** Starts to connect. @returns undefined except on x64 Windows with `node:ffi` */
export function openServiceManager(): ServiceManager | undefined {
  const ffi = isWindows && process.arch === 'x64' ? importFfi() : undefined
  if (ffi === undefined) return undefined
  const kernel32 = ffi.dlopen<Kernel32>('kernel32.dll', KERNEL32).functions
  const { lib, functions: advapi32 } = ffi.dlopen<Advapi32>('advapi32.dll', ADVAPI32)
  const started = flagSetter(ffi, kernel32)
  const controls = flagSetter(ffi, kernel32)
  // Zeros: the name of a service that has its own process is ignored, and a null entry ends the table.
  const name = allocate(ffi, kernel32).address
  const table = allocate(ffi, kernel32)
  table.bytes.writeBigUInt64LE(name, 0)
  table.bytes.writeBigUInt64LE(started.address, 8)
  // The dispatcher blocks until the service has stopped, and fails at once in a process that is not a service.
  const dispatcher = ffi.dlsym(lib, 'StartServiceCtrlDispatcherW')
  const thread = checked('CreateThread', kernel32.CreateThread(null, 0n, dispatcher, table.address, 0, null))
  let handle: bigint | undefined
  return {
    connection() {
      if (started.flags.includes(1)) return 'connected'
      return kernel32.WaitForSingleObject(thread, 0) === WAIT_TIMEOUT ? 'pending' : 'none'
    },
    received: (control) => controls.flags[control] === 1,
    report(state, acceptedControls, waitHintMs) {
      handle ??= checked('RegisterServiceCtrlHandler', advapi32.RegisterServiceCtrlHandlerW(name, controls.address))
      const status = Uint32Array.of(SERVICE_WIN32_OWN_PROCESS, state, acceptedControls, 0, 0, 0, waitHintMs)
      advapi32.SetServiceStatus(handle, status)
    },
  }
}

/** A native function `void (uint8_t n) { flags[n] = 1; }`. */
function flagSetter(ffi: Ffi, kernel32: Kernel32): { address: bigint; flags: Uint8Array } {
  const flags = allocate(ffi, kernel32)
  const { address, bytes } = allocate(ffi, kernel32)
  bytes.set([
    ...[0x0f, 0xb6, 0xc9], // movzx ecx, cl
    ...[0x48, 0xb8, ...new Uint8Array(BigUint64Array.of(flags.address).buffer)], // mov rax, flags
    ...[0xc6, 0x04, 0x08, 0x01], // mov byte [rax + rcx], 1
    0xc3, // ret
  ])
  checked('VirtualProtect', kernel32.VirtualProtect(address, BigInt(PAGE_BYTES), PAGE_EXECUTE_READ, new Uint32Array(1)))
  return { address, flags: flags.bytes.subarray(0, FLAGS) }
}

/** A page of zeros. It is never freed, because other threads use it until the process ends. */
function allocate(ffi: Ffi, kernel32: Kernel32): { address: bigint; bytes: Buffer } {
  const address = kernel32.VirtualAlloc(null, BigInt(PAGE_BYTES), MEM_COMMIT_AND_RESERVE, PAGE_READWRITE)
  return { address, bytes: ffi.toBuffer(checked('VirtualAlloc', address), PAGE_BYTES, false) }
}

function checked<T extends number | bigint>(call: string, result: T): T {
  if (!result) throw new Error(`cannot connect to the Windows service manager: ${call} failed`)
  return result
}
