/** `exec=`: runs a program that prints addresses. Kubernetes credential plugins run under the same limits. */
import { isIP } from 'node:net'
import type { ProviderDeps } from './provider.ts'

const TIMEOUT_MS = 60_000
const OUTPUT_BYTES_MAX = 64 << 10
const PORT_MAX = 65_535

/** @returns the program's standard output */
export function runCommand(args: readonly string[], { host, env, signal }: ProviderDeps): Promise<string> {
  if (host.capture === undefined) throw new Error('this host cannot run programs')
  return host.capture({ args, env, signal, timeoutMs: TIMEOUT_MS, outputBytesMax: OUTPUT_BYTES_MAX })
}

export async function discoverByCommand(command: readonly string[], deps: ProviderDeps): Promise<string[]> {
  const words = (await runCommand(command, deps)).match(/\S+/g) ?? []
  const invalid = words.findIndex((word) => !isAddress(word))
  // The word is not quoted: a faulty script may print a credential.
  if (invalid >= 0) throw new Error(`word ${invalid + 1} of the output is not an IP address with an optional port`)
  return words
}

function isAddress(word: string): boolean {
  const [, bracketed, plain, port = 1] = /^(?:\[(.*)\]|([^:]*))(?::(\d+))?$/.exec(word) ?? []
  return isIP(bracketed ?? plain ?? word) !== 0 && Number(port) >= 1 && Number(port) <= PORT_MAX
}
