/**
 * Ports by their names, as /etc/services has them; where there is no such file, the few that Go knows by heart
 * (net/lookup.go).
 */
import { readFile } from 'node:fs/promises'

type Network = 'tcp' | 'udp'

const KNOWN: Record<string, number> = {
  ...{ 'domain/udp': 53, 'ftp/tcp': 21, 'ftps/tcp': 990, 'gopher/tcp': 70, 'http/tcp': 80, 'https/tcp': 443 },
  ...{ 'imap2/tcp': 143, 'imap3/tcp': 220, 'imaps/tcp': 993, 'pop3/tcp': 110, 'pop3s/tcp': 995, 'smtp/tcp': 25 },
  ...{ 'submissions/tcp': 465, 'ssh/tcp': 22, 'telnet/tcp': 23 },
}

let services: Promise<Map<string, number>> | undefined

/** @returns undefined for a name that nobody knows */
export async function portOf(network: Network, name: string): Promise<number | undefined> {
  // Read when it is first needed, and once.
  services ??= readFile('/etc/services', 'latin1').then(servicesOf, () => servicesOf(''))
  return (await services).get(`${name.toLowerCase()}/${network}`)
}

/** Read: services(5). */
export function servicesOf(text: string): Map<string, number> {
  const ports = new Map(Object.entries(KNOWN))
  for (const line of text.split('\n')) {
    const [name, place = '', ...aliases] = line.replace(/#.*/, '').trim().split(/\s+/)
    const [port, network] = place.split('/')
    if (name === undefined || !/^\d{1,5}$/.test(port ?? '') || network === undefined) continue
    for (const one of [name, ...aliases]) ports.set(`${one.toLowerCase()}/${network}`, Number(port))
  }
  return ports
}
