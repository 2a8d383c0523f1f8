/**
 * Resolves names with the system resolver, but treats legacy numeric forms as Go does. The system reads "1" as 0.0.0.1
 * and "0x7f.1" as 127.0.0.1; Go, and so Consul, rejects both, and reads a dotted quad as decimal even with leading
 * zeros.
 */

/** The syntax that inet_aton accepts: one to four decimal or hexadecimal numbers. */
const NUMBERS = /^(?:0[xX][\da-fA-F]*|\d+)(?:\.(?:0[xX][\da-fA-F]*|\d+)){0,3}$/
const DOTTED = /^\d+\.\d+\.\d+\.\d+$/
const BYTE_MAX = 255

/**
 * @param resolve the system resolver
 * @returns the addresses in resolver order
 * @throws ENOTFOUND for a legacy numeric form; the resolver's errors
 */
export async function lookUp(name: string, resolve: (name: string) => Promise<string[]>): Promise<string[]> {
  if (DOTTED.test(name)) {
    const parts = name.split('.').map(Number)
    if (parts.every((part) => part <= BYTE_MAX)) return [parts.join('.')]
  }
  if (NUMBERS.test(name)) throw Object.assign(new Error(`${name} is not a host name`), { code: 'ENOTFOUND' })
  return resolve(name)
}
