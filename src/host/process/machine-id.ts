/** The identity that the operating system gives this machine: what Consul derives node ids from when it is told to. */
import { readFileSync } from 'node:fs'

/** The board's, the installation's, and at last the boot's, in the order in which gopsutil asks for them. */
const FILES = ['/sys/class/dmi/id/product_uuid', '/etc/machine-id', '/proc/sys/kernel/random/boot_id']
const UUID = /^([0-9a-f]{8})-?([0-9a-f]{4})-?([0-9a-f]{4})-?([0-9a-f]{4})-?([0-9a-f]{12})$/
/** What makers of boards leave there when they set nothing: many machines have it. */
const NOBODYS = new Set(['03000200-0400-0500-0006-000700080009', '12345678-1234-5678-90ab-cddeefaabbcc'])

/**
 * A UUID in lower case; undefined where the system gives none, or not to us. An image that was never booted says
 * "uninitialized", and boards say zeros: those are passed over, or many nodes would have one id.
 */
export function machineId(files: readonly string[] = FILES): string | undefined {
  for (const file of files) {
    try {
      const found = UUID.exec(readFileSync(file, 'utf8').trim().toLowerCase())
      const id = found?.slice(1).join('-') ?? ''
      if (/[^-0f]/.test(id) && !NOBODYS.has(id)) return id
    } catch {
      // The next one may be readable.
    }
  }
  return undefined
}
