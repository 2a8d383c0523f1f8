/** Resolves service names to ports using /etc/services, with Go's built-in table (net/lookup.go) as the fallback. */
import { readFile } from 'node:fs/promises'

type Network = 'tcp' | 'udp'

const BUILTIN_SERVICES: Record<string, number> = {
  'domain/udp': 53,
  'ftp/tcp': 21,
  'ftps/tcp': 990,
  'gopher/tcp': 70,
  'http/tcp': 80,
  'https/tcp': 443,
  'imap2/tcp': 143,
  'imap3/tcp': 220,
  'imaps/tcp': 993,
  'pop3/tcp': 110,
  'pop3s/tcp': 995,
  'smtp/tcp': 25,
  'submissions/tcp': 465,
  'ssh/tcp': 22,
  'telnet/tcp': 23,
}

let services: Promise<Map<string, number>> | undefined

/** @returns undefined for an unknown name */
export async function lookupPort(network: Network, name: string): Promise<number | undefined> {
  // Read once, on first use.
  services ??= readFile('/etc/services', 'latin1').then(parseServices, () => parseServices(''))
  return (await services).get(`${name.toLowerCase()}/${network}`)
}

/** Parses the format of services(5). */
export function parseServices(text: string): Map<string, number> {
  const ports = new Map(Object.entries(BUILTIN_SERVICES))
  for (const line of text.split('\n')) {
    const [name, portAndNetwork = '', ...aliases] = line.replace(/#.*/, '').trim().split(/\s+/)
    const [port, network] = portAndNetwork.split('/')
    if (name === undefined || !/^\d{1,5}$/.test(port ?? '') || network === undefined) continue
    for (const one of [name, ...aliases]) ports.set(`${one.toLowerCase()}/${network}`, Number(port))
  }
  return ports
}
