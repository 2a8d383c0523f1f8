/** Locates HashiCorp Consul for the tests that compare with it. */
import { installed, needs } from './programs.ts'

/** @returns the path of Consul 1.8.7, or undefined if it is not installed */
export function realConsul(): string | undefined {
  return process.env.REAL_CONSUL || installed('consul', 'usr/bin/consul')
}

/** For the `skip` option of tests. */
export const NO_CONSUL = realConsul() === undefined && needs('consul')
export const NO_CONSUL_1_16 = !process.env.REAL_CONSUL_1_16 && 'needs Consul 1.16.4: set REAL_CONSUL_1_16 to its path'

/** @returns the skip reason for that version, or false if it is available */
export function missingConsul(version: string): string | false {
  return version.includes('1.16') ? NO_CONSUL_1_16 : NO_CONSUL
}
