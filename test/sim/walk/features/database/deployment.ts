/** Registers, tags and checks the database on one client agent, in the way that the step's options choose. */
import { BOUNDS_MS } from '../../bounds.ts'
import { reconfigure } from '../../lifecycle.ts'
import type { Agent } from '../../model.ts'
import type { Walk } from '../../walk.ts'
import { createServiceToken, createToken, deleteToken, type Token } from '../tokens.ts'
import type { State } from './expectation.ts'
import { SERVICE } from './readers.ts'

/** A role only because the setting `strict_tags` lists it. */
export const STRICT_TAG = 'writer'
/** A role only because a probe decides on it. */
const CONDITIONAL_TAG = 'elected'
const NODE_CHECK = 'disk'
/** The target of the database's local alias check. */
const PROCESS = 'sql-process'

export class Deployment {
  readonly role: string
  isRegistered = true
  isPassing = true
  isNodeCheckPassing = true
  isInMaintenance = false
  isPrimary: boolean
  version = 'v1'
  serviceToken: Token | undefined
  agentToken: Token | undefined
  #checkToken: string | undefined
  /** The driver writes an agent's file only when it starts the agent, so `consul restart` would load an older one. */
  hasUnwrittenFile = false
  #hasFile = false
  readonly #walk: Walk
  readonly #agent: Agent
  readonly #words: readonly string[]

  constructor(walk: Walk, agent: Agent, words: readonly string[]) {
    this.#walk = walk
    this.#agent = agent
    this.#words = words
    this.role = this.has('conditional') ? CONDITIONAL_TAG : this.has('strict') ? STRICT_TAG : 'primary'
    this.isPrimary = !this.has('as-replica')
  }

  has(word: string): boolean {
    return this.#words.includes(word)
  }

  /** Whether a tool sets its tags through the catalog. */
  get hasTool(): boolean {
    return (this.has('tool') || this.has('txn-tool')) && !this.has('conditional')
  }

  /** At a start, the file replaces what the API has registered, and `enable_tag_override` prefers the catalog's tags. */
  get adoptsTagsAtStart(): boolean {
    return this.#isInFile && this.has('override')
  }

  get hasNodeCheck(): boolean {
    return this.has('node-check') || this.isNodeCheckDenied
  }

  get isNodeCheckDenied(): boolean {
    return this.#hasTokens && ['no', 'narrow', 'deleted'].some((kind) => this.has(`${kind}-check-token`))
  }

  /** Whether its token may register only another service. */
  get isDenied(): boolean {
    return this.#hasTokens && this.has('narrow-token')
  }

  get state(): State {
    // A local alias also follows a check of the node that the catalog lacks.
    const isPassing = this.isPassing && (this.isNodeCheckPassing || !this.has('alias'))
    const isHealthy = this.isRegistered && isPassing && !this.isInMaintenance && !this.#agent.isOutOfService
    const ofReplica = this.has('conditional') ? [] : ['replica']
    return { isHealthy, tags: [this.version, ...(this.isPrimary ? [this.role] : ofReplica)] }
  }

  get #hasTokens(): boolean {
    return this.#walk.tokens.size > 0
  }

  get #isInFile(): boolean {
    return this.has('in-file') || this.has('registration-token') || this.isDenied
  }

  async install(): Promise<void> {
    const tokens = this.#hasTokens ? await this.#createTokens() : {}
    const check = { id: NODE_CHECK, name: NODE_CHECK, ...this.#probe(NODE_CHECK, true), token: this.#checkToken }
    this.#agent.file = { tokens, checks: this.hasNodeCheck ? [check] : [] }
    this.#hasFile = this.#isInFile || this.hasNodeCheck || Object.keys(tokens).length > 0
    this.#writeFile()
    if (this.#hasFile) await reconfigure(this.#walk, this.#agent)
    if (this.has('alias')) {
      const check = { ...this.#probe(SERVICE, true), status: 'passing' }
      await this.#walk.insist(this.#agent, 'PUT /v1/agent/service/register', { name: PROCESS, check })
    }
    // The agent must resolve a token before it accepts that of the service.
    await this.#walk.insist(this.#agent, 'GET /v1/catalog/nodes')
    if (!this.#isInFile && !(await this.register())) this.#walk.fail('request', `${this.#agent.id} refuses ${SERVICE}`)
    this.#walk.deadlines.allow(BOUNDS_MS.registration)
  }

  async remove(): Promise<void> {
    for (const id of [SERVICE, PROCESS]) await this.#walk.send(this.#agent, `PUT /v1/agent/service/deregister/${id}`)
    this.#agent.file = {}
    if (this.#hasFile) await reconfigure(this.#walk, this.#agent)
    this.#walk.deadlines.allow(BOUNDS_MS.registration, this.#agent.readyAt)
  }

  /** Brings the agent and its file in line with the fields. Each such method returns whether the agent has agreed. */
  register(): Promise<boolean> {
    this.#writeFile()
    this.hasUnwrittenFile ||= this.#isInFile
    const token = this.serviceToken?.SecretID
    return this.isRegistered
      ? this.#put('service/register', this.#definition('AliasService'), token)
      : this.#put(`service/deregister/${SERVICE}`, '', token)
  }

  async applyHealth(): Promise<boolean> {
    this.#probe(SERVICE, this.isPassing)
    const hasTtl = this.has('ttl') && !this.has('alias')
    return !hasTtl || this.#put(`check/${this.isPassing ? 'pass' : 'fail'}/service:${SERVICE}`)
  }

  applyMaintenance(): Promise<boolean> {
    return this.#put(`service/maintenance/${SERVICE}?enable=${this.isInMaintenance}`)
  }

  setNodeCheck(isPassing: boolean): void {
    this.isNodeCheckPassing = isPassing
    this.#probe(NODE_CHECK, isPassing)
  }

  async applyTags({ isRoleChange }: { isRoleChange: boolean }): Promise<boolean> {
    if (isRoleChange && this.has('conditional')) return Boolean(this.#probe(CONDITIONAL_TAG, this.isPrimary))
    if (!this.hasTool) return this.register()
    const walk = this.#walk
    const { name: Node, address: Address } = this.#agent
    const EnableTagOverride = !this.has('without-flag')
    const Service = { ID: SERVICE, Service: SERVICE, Port: 5432, Tags: this.state.tags, EnableTagOverride }
    if (this.has('txn-tool'))
      await walk.insist(walk.server, 'PUT /v1/txn', [{ Service: { Verb: 'set', Node, Service } }])
    else await walk.insist(walk.server, 'PUT /v1/catalog/register', { Node, Address, Service, SkipNodeUpdate: true })
    return true
  }

  async #put(path: string, content: object | string = '', token?: string): Promise<boolean> {
    const { status, body } = await this.#walk.send(this.#agent, `PUT /v1/agent/${path}`, content, { token })
    if (status !== 200) this.#walk.note(`  refused: ${status} ${body}`)
    return status === 200
  }

  #probe(name: string, isPassing: boolean): object {
    return { http: this.#walk.driver.setEndpoint(name, isPassing), interval: '1s' }
  }

  #writeFile(): void {
    if (!this.#isInFile) return
    const token = this.has('registration-token') ? undefined : this.serviceToken?.SecretID
    this.#agent.file.services = this.isRegistered ? [{ ...this.#definition('alias_service'), token }] : []
  }

  /** @param aliasKey the one key that the API and the file spell differently */
  #definition(aliasKey: string): object {
    const status = this.isPassing ? 'passing' : 'critical'
    const probe = this.#probe(SERVICE, this.isPassing)
    const check = this.has('alias') ? { [aliasKey]: PROCESS } : this.has('ttl') ? { ttl: '1h' } : probe
    const common = { name: SERVICE, port: 5432, check: { ...check, status } }
    if (!this.has('conditional'))
      return { ...common, tags: this.state.tags, enable_tag_override: this.hasTool || this.has('override') }
    const conditional_tags = [{ tag: CONDITIONAL_TAG, ...this.#probe(CONDITIONAL_TAG, this.isPrimary) }]
    return { ...common, tags: [this.version], conditional_tags }
  }

  /** @returns those for the agent's `acl.tokens` */
  async #createTokens(): Promise<object> {
    const walk = this.#walk
    const ofNode = () => createToken(walk, { NodeIdentities: [{ NodeName: this.#agent.name, Datacenter: 'dc1' }] })
    const ofOtherService = () => createServiceToken(walk, 'other')
    this.serviceToken = await (this.isDenied ? ofOtherService() : createServiceToken(walk, SERVICE))
    if (this.hasNodeCheck && !this.has('no-check-token')) {
      const token = await (this.has('narrow-check-token') ? ofOtherService() : ofNode())
      if (this.has('deleted-check-token')) await deleteToken(walk, token)
      this.#checkToken = token.SecretID
    }
    if (this.has('narrow-agent-token')) this.agentToken = await ofOtherService()
    else if (this.has('revoke-agent') && !this.has('no-agent-token')) this.agentToken = await ofNode()
    return {
      ...((this.agentToken || this.has('no-agent-token')) && { agent: this.agentToken?.SecretID }),
      ...(this.has('registration-token') && { config_file_service_registration: this.serviceToken.SecretID }),
    }
  }
}
