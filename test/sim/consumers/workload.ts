/** The operator of a run, who sends one request at a time: writes, changes of tokens, snapshots and restores. */
import type { Machine } from '../agents/machine.ts'
import { type Cluster, ROOT } from './cluster.ts'
import { type Access, type History, hides, ITEMS, type Items, type Subject, type Token, valueFor } from './history.ts'
import { READS } from './reads.ts'

/** The proxy and the alias check belong to `app`. */
const ALL = `key_prefix "" { policy = "read" } node_prefix "" { policy = "read" }
  service_prefix "" { policy = "read" } service_prefix "app" { policy = "write" }`
const RULES = {
  all: ALL,
  narrow: `${ALL} key "app/k0" { policy = "deny" } node "n0" { policy = "deny" } service "c0" { policy = "deny" }`,
  none: 'key "other" { policy = "read" }',
}
const SUBJECTS: Subject[] = ['kv', 'web', 'config']

interface Backup {
  archive: Buffer
  items: Map<Subject, Items>
}

export class Workload {
  readonly #cluster: Cluster
  readonly #history: History
  readonly #tokens: Token[]
  readonly #policyIds = new Map<Token, string>()
  readonly #backups: Backup[] = []
  #serial = 0

  /** @param tokens the first is never changed */
  constructor(cluster: Cluster, history: History, tokens: Token[]) {
    this.#cluster = cluster
    this.#history = history
    this.#tokens = tokens
  }

  async setUp(): Promise<void> {
    const { client } = this.#cluster
    const put = async (url: string, content?: object) => {
      const { status, body } = await this.#cluster.send(client, 'PUT', url, content)
      if (status !== 200) throw new Error(`PUT ${url}: ${status} ${body}`)
      return String(body)
    }
    await put('/v1/kv-retention/app/?versions=1000')
    for (const token of this.#tokens) {
      this.#policyIds.set(token, JSON.parse(await put('/v1/acl/policy', { Name: token.policy, Rules: ALL })).ID)
      await put('/v1/acl/token', definitionOf(token))
    }
    for (let i = 0; i < 8; i++) await this.write()
    await this.save()
  }

  /** Changes one item, or deletes all keys. */
  write(): Promise<boolean> {
    const cluster = this.#cluster
    const item = cluster.pick(ITEMS)
    const value = valueFor(item, ++this.#serial)
    const node = { Node: `n${item}`, Address: `198.51.100.${item + 1}` }
    const register = (Service: string, Status: string) => ({
      ...node,
      Service: { ID: 'web', Service, Address: value, Port: 80, Connect: { Native: true } },
      Check: { CheckID: 'web', Name: 'web', ServiceID: 'web', Status },
    })
    const put = (subject: Subject, url: string, body: object | string) =>
      this.#change(subject, [item], value, 'PUT', url, body)
    const remove = (subject: Subject, method: string, url: string, body?: object) =>
      this.#change(subject, url.includes('recurse') ? ITEMS : [item], undefined, method, url, body)
    const puts = [
      () => put('kv', `/v1/kv/app/k${item}`, value),
      () => put('web', '/v1/catalog/register', register('web', 'passing')),
      () => put('web', '/v1/catalog/register', register('web', 'passing')),
      () => put('config', '/v1/config', { Kind: 'service-defaults', Name: `c${item}`, Meta: { value } }),
    ]
    const removals = [
      () => remove('kv', 'DELETE', `/v1/kv/app/k${item}`),
      () => remove('kv', 'DELETE', `/v1/kv/${cluster.pick(['app/', 'a', ''])}?recurse`),
      () => remove('web', 'PUT', '/v1/catalog/register', register('web', 'critical')),
      () => remove('web', 'PUT', '/v1/catalog/register', register('renamed', 'passing')),
      () => remove('web', 'PUT', '/v1/catalog/deregister', { Node: node.Node, ServiceID: 'web' }),
      () => remove('web', 'PUT', '/v1/catalog/deregister', { Node: node.Node }),
      () => remove('config', 'DELETE', `/v1/config/service-defaults/c${item}`),
    ]
    return cluster.pick(cluster.chance(0.6) ? puts : removals)()
  }

  async #change(
    subject: Subject,
    items: number[],
    value: string | undefined,
    method: string,
    url: string,
    body?: object | string,
  ): Promise<boolean> {
    const versions = items.map((item) => this.#history.add(subject, item, value, this.#cluster.world.now))
    const isAcknowledged = await this.#send(`${subject} ${items} = ${value}`, method, url, body)
    for (const version of versions) version.isAcknowledged = isAcknowledged
    return isAcknowledged
  }

  /** Changes a token's policy, deletes the token, or creates it again. */
  async changeToken(): Promise<boolean> {
    const cluster = this.#cluster
    const token = cluster.pick(this.#tokens.slice(1))
    const { status } = await cluster.send(this.#agent(), 'GET', '/v1/acl/token/self', '', token.secret)
    if (status !== 200 && status !== 403) return false
    token.changes++
    token.changedAt = cluster.world.now
    if (status === 403) {
      token.deniedSince = []
      token.isUncertain ||= !(await this.#send(`create ${token.name}`, 'PUT', '/v1/acl/token', definitionOf(token)))
      return true
    }
    const access = cluster.pick<Access>(['all', 'all', 'narrow', 'narrow', 'none', 'deleted'])
    token.deniedSince = ITEMS.map((item) => (hides(access, item) ? token.deniedSince[item] : undefined))
    const what = `${token.name} = ${access}`
    const isAcknowledged = await (access === 'deleted'
      ? this.#send(what, 'DELETE', `/v1/acl/token/${token.accessor}`)
      : this.#send(what, 'PUT', `/v1/acl/policy/${this.#policyIds.get(token)}`, {
          Name: token.policy,
          Rules: RULES[access],
        }))
    token.isUncertain ||= !isAcknowledged
    for (const item of ITEMS) if (hides(access, item)) token.deniedSince[item] ??= cluster.world.now
    return isAcknowledged
  }

  async save(): Promise<boolean> {
    const cluster = this.#cluster
    const at = this.#agent()
    const items = new Map<Subject, Items>()
    for (const subject of SUBJECTS) {
      const view = await READS[subject].fresh(cluster, at, ROOT)
      if (typeof view !== 'object') return false
      items.set(subject, view)
    }
    const { status, body: archive } = await cluster.send(at, 'GET', '/v1/snapshot')
    if (status !== 200 || archive.length === 0) return false
    cluster.note(`saved snapshot ${this.#backups.push({ archive, items }) - 1}`)
    return true
  }

  /** A restore counts as a write of every item, and may give any token its permissions back. */
  async restore(): Promise<boolean> {
    const number = this.#cluster.random.int(this.#backups.length)
    const { archive, items } = this.#backups[number]!
    const versions = SUBJECTS.flatMap((subject) =>
      ITEMS.map((item) => this.#history.add(subject, item, items.get(subject)![item], this.#cluster.world.now)),
    )
    const changed = this.#tokens.filter(({ changes }) => changes > 0)
    for (const token of changed) {
      token.changedAt = this.#cluster.world.now
      token.deniedSince = []
    }
    const isAcknowledged = await this.#send(`restore snapshot ${number}`, 'PUT', '/v1/snapshot', archive)
    for (const version of versions) version.isAcknowledged = isAcknowledged
    for (const token of changed) token.isUncertain ||= !isAcknowledged
    return isAcknowledged
  }

  #agent(): Machine {
    return this.#cluster.pick([...this.#cluster.servers, this.#cluster.client])
  }

  async #send(what: string, method: string, url: string, content?: object | string): Promise<boolean> {
    const at = this.#agent()
    this.#cluster.note(`${what}: ${method} ${url} at ${at.name}`)
    const { status, body } = await this.#cluster.send(at, method, url, content)
    if (status !== 200) this.#cluster.note(`${what} failed: ${status} ${body}`)
    return status === 200
  }
}

function definitionOf({ accessor, secret, policy }: Token): object {
  return { AccessorID: accessor, SecretID: secret, Policies: [{ Name: policy }] }
}
