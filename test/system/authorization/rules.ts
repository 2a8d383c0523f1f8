/** Random ACL rules, with a small evaluator that shares no code with the agent's. */
import { EVENTS, type Inputs, KEYS, LOCAL, NODES, QUERIES, SERVICES } from '../../e2e/authorization/inputs.ts'

const NAMES = {
  node: [...NODES, LOCAL],
  session: NODES,
  service: SERVICES,
  key: KEYS,
  query: QUERIES,
  event: EVENTS,
} as const
type Named = keyof typeof NAMES
type Level = 'read' | 'write' | 'deny'
export type Resource = Named | 'intention' | 'mesh' | 'acl'

interface Rule {
  resource: Named
  prefix: boolean
  name: string
  level: Level
  intentions: Level
}

/**
 * They never grant `agent`, `keyring`, `operator` or `acl:write`. Those cover whole endpoints rather than rows, and
 * test/e2e/acl/endpoint-permissions.test.ts tests each endpoint with and without them.
 */
export class Rules {
  readonly #rules: Rule[] = []
  readonly #global: { mesh: Level; acl: Level }

  constructor(inputs: Inputs) {
    const level = () => inputs.pick(['write', 'write', 'read', 'deny', 'deny'] as const)
    for (const resource of Object.keys(NAMES) as Named[]) {
      const add = (prefix: boolean, name: string, chosen = level()) =>
        this.#rules.push({ resource, prefix, name, level: chosen, intentions: inputs.chance(0.7) ? chosen : level() })
      // A broad grant with exact-name exceptions is the case that a different letter case could bypass.
      if (inputs.chance(0.6)) add(true, '', inputs.pick(['write', 'write', 'read'] as const))
      if (resource === 'key') add(true, 'app', 'write')
      for (const name of NAMES[resource]) if (inputs.chance(0.8)) add(false, name)
    }
    this.#global = { mesh: level(), acl: inputs.pick(['read', 'deny'] as const) }
  }

  may(resource: Resource, access: 'read' | 'write', name = ''): boolean {
    const level = this.#level(resource, name)
    return level === 'write' || level === access
  }

  #level(resource: Resource, name: string): Level | undefined {
    if (resource === 'mesh' || resource === 'acl') return this.#global[resource]
    const rules = this.#rules.filter((rule) => rule.resource === (resource === 'intention' ? 'service' : resource))
    const rule =
      rules.find((each) => !each.prefix && each.name === name) ??
      rules.findLast((each) => each.prefix && name.startsWith(each.name))
    return resource === 'intention' ? rule?.intentions : rule?.level
  }

  toString(): string {
    const lines = this.#rules.map(({ resource, prefix, name, level, intentions }) => {
      const extra = resource === 'service' ? ` intentions = "${intentions}"` : ''
      return `${resource}${prefix ? '_prefix' : ''} "${name}" { policy = "${level}"${extra} }`
    })
    return [...lines, `mesh = "${this.#global.mesh}"`, `acl = "${this.#global.acl}"`].join('\n')
  }
}
