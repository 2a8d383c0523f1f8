/** A namespace for each address, on a bridge that drops packets silently. The walk itself always reaches them all. */
import { execFileSync } from 'node:child_process'
import { makeNamespaces, type Namespaces } from '../../support/namespaces.ts'

export class Network {
  readonly #namespaces = makeNamespaces(0)
  readonly prefix = this.#namespaces.network
  readonly #addresses = new Set<string>()
  readonly #poweredOff = new Set<string>()
  #cut: readonly string[] = []
  #partialRules: string[] = []
  readonly within: Namespaces['within'] = this.#namespaces.within

  powerOn(address: string): void {
    while (!this.#addresses.has(address)) this.#addresses.add(this.#namespaces.add())
    this.#poweredOff.delete(address)
    this.#writeRules()
  }

  powerOff(address: string): void {
    this.#poweredOff.add(address)
    this.#writeRules()
  }

  partition(addresses: readonly string[]): void {
    this.#cut = addresses
    this.#partialRules = []
    this.#writeRules()
  }

  cutPartially(some: readonly string[], others: readonly string[], port: number | undefined): void {
    const [near, far] = [some.join(', '), others.join(', ')]
    const only = (side: string) => (port === undefined ? '' : `tcp ${side} ${port} `)
    this.#partialRules.push(
      `ip saddr { ${near} } ip daddr { ${far} } ${only('dport')}drop`,
      `ip saddr { ${far} } ip daddr { ${near} } ${only('sport')}drop`,
    )
    this.#writeRules()
  }

  remove(): void {
    this.#namespaces.remove()
  }

  #writeRules(): void {
    const groups = [this.#cut.join(', '), ...this.#poweredOff].filter((group) => group !== '')
    const rules = groups.flatMap((group) => [
      `ip saddr { ${group} } ip daddr != { ${group} } drop`,
      `ip daddr { ${group} } ip saddr != { ${group} } drop`,
    ])
    const commands = [
      'add table bridge walk',
      'add chain bridge walk cuts { type filter hook forward priority 0; }',
      'flush chain bridge walk cuts',
      ...[...rules, ...this.#partialRules].map((rule) => `add rule bridge walk cuts ${rule}`),
    ]
    execFileSync('nft', [commands.join('; ')])
  }
}
