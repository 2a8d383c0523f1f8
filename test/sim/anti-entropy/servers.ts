/** The servers of the anti-entropy model: the real catalog methods, state store and ACL rules, without Raft. */
import assert from 'node:assert/strict'
import type { Authorizer } from '../../../src/core/acl/authorizer.ts'
import { makeAuthorizer, Permissions } from '../../../src/core/acl/permissions.ts'
import { parseRules } from '../../../src/core/acl/rules.ts'
import type { LocalCall, LocalInput } from '../../../src/core/local/local.ts'
import type { RegisterRequest } from '../../../src/model/catalog/catalog.ts'
import { ConsulError, errorFromText } from '../../../src/model/errors.ts'
import { makeCluster } from '../../support/cluster.ts'
import { type View, viewOf } from './view.ts'

export const AGENT_TOKEN = 'agent'
/** Marks a row that exceeds a limit of which the agent knows nothing. */
export const OVERSIZED = 'oversized'

const NODE_WRITE = 'node "n1" { policy = "write" }\n'
const authorizerOf = (rules: string) => makeAuthorizer(new Permissions(parseRules(rules)), 'deny', 'accessor')
const AGENT = authorizerOf(`${NODE_WRITE}service_prefix "" { policy = "read" }`)
/** A token is named after its permissions, and numbered. */
const BY_KIND: Record<string, Authorizer> = {
  any: authorizerOf(`${NODE_WRITE}service_prefix "" { policy = "write" }`),
  web: authorizerOf('service "web" { policy = "write" }'),
  db: authorizerOf('service "db" { policy = "write" }'),
}

export class Servers {
  readonly deletedTokens = new Set<string>()
  readonly #cluster = makeCluster()

  get index(): number {
    return this.#cluster.store.applied
  }

  view(): View {
    const { NodeServices } = this.#cluster.call('Catalog.NodeServiceList', { Node: 'n1' })
    const { HealthChecks } = this.#cluster.call('Health.NodeChecks', { Node: 'n1' })
    return viewOf(NodeServices.Node?.Meta ?? {}, NodeServices.Services ?? [], HealthChecks ?? [])
  }

  execute({ id, method, args }: LocalCall): LocalInput {
    const { Token = '', Service, Check, Checks } = args as Partial<RegisterRequest>
    if (Token === AGENT_TOKEN) {
      const passes = [Check, ...(Checks ?? [])].some((check) => check?.Status === 'passing')
      assert.ok(!Service && !passes, "the agent's token registers nothing healthy")
    }
    try {
      if (this.deletedTokens.has(Token)) throw new ConsulError('acl-not-found')
      if (JSON.stringify(args).includes(OVERSIZED)) throw new ConsulError('too-large', 'Check too large: by far')
      const authorizer = Token === AGENT_TOKEN ? AGENT : BY_KIND[Token.split('-')[0]!]!
      const before = method === 'Catalog.UpdateCheck' && this.#definitions()
      const reply = this.#cluster.call(method, structuredClone(args), authorizer)
      if (before) assert.deepEqual(this.#definitions(), before, 'an update changes only a status and an output')
      return { kind: 'reply', id, reply }
    } catch (error) {
      if (!(error instanceof ConsulError)) throw error
      // RPC transmits only the text.
      const { code, kind: errorKind, message } = errorFromText(error.message)
      return { kind: 'failed', id, code, errorKind, message }
    }
  }

  /** A check's copy of its service's tags is renewed by any write. */
  #definitions(): object[] {
    return [...this.view().rows.values()].map((row) => ({
      ...JSON.parse(row),
      Status: '',
      Output: '',
      ServiceTags: [],
    }))
  }
}
