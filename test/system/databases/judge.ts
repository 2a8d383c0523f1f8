/** Judges a disruption by what Patroni and Vault do, and by the names that the client agents give their primaries. */
import assert from 'node:assert/strict'
import { type Answers, describe } from './answers.ts'
import { CLIENTS, DATABASE_HOSTS, HOSTS, type Host, type Site } from './site.ts'

export class Judge {
  readonly #site: Site
  readonly #answers: Answers
  readonly #primaries: string[]

  /** @param primaries their names, all of which `answers` must record */
  constructor(site: Site, answers: Answers, primaries: string[]) {
    this.#site = site
    this.#answers = answers
    this.#primaries = primaries
  }

  resolves(names: string[], host: Host, nodes = CLIENTS): Promise<void> {
    return this.#site.until(`${names} to be ${host} at ${nodes}`, async () =>
      nodes.every((node) => names.every((name) => this.#answers.current(node, name) === HOSTS[host])),
    )
  }

  /** Checks that db-1 stays the primary through the disruption, and that every DNS answer says so. */
  async staysPrimary(disrupt: () => Promise<void>): Promise<void> {
    await this.resolves(this.#primaries, 'db-1')
    const [since, before] = [Date.now(), await this.#tenure()]
    assert.ok(before.patroni && before.vault)
    await disrupt()
    await this.#patroniCycles()
    const spans = this.#answers.spans(CLIENTS, this.#primaries, since)
    const wrong = spans.filter(({ addresses }) => `${addresses}` !== HOSTS['db-1']).map(describe)
    assert.deepEqual({ ...(await this.#tenure()), wrong }, { ...before, wrong: [] })
    await this.resolves(this.#primaries, 'db-1')
  }

  /** The sessions that hold the locks of Patroni and Vault, and what those have logged about demotions. */
  async #tenure() {
    const holder = async (key: string) => (await this.#site.api<[{ Session?: string }]>('GET', `kv/${key}`))[0].Session
    const grep = `grep -hiE 'demot|leadership lost' /var/log/patroni.log /var/log/vault.log || true`
    return {
      patroni: await holder('service/postgres/leader'),
      vault: await holder('vault/core/lock'),
      demotions: await Promise.all(DATABASE_HOSTS.map((host) => this.#site.run(host, grep))),
    }
  }

  /** Waits until Patroni on db-1 has finished two more cycles, of which the second began after now. */
  async #patroniCycles(): Promise<void> {
    const grep = `grep -c 'the leader with the lock' /var/log/patroni.log`
    const count = async () => Number(await this.#site.run('db-1', grep))
    const before = await count()
    await this.#site.until('two cycles of Patroni as the leader', async () => (await count()) >= before + 2)
  }
}
