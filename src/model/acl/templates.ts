/**
 * The built-in templates of templated policies (Consul 1.17), and the synthetic policies that they generate. Sources:
 * Consul's API documentation and Go client. Those name `builtin/api-gateway` and `builtin/nomad-client` without their
 * rules, which here are what each program needs.
 */
import type { AclPolicy } from './acl.ts'
import { block, nodeRules, rulesText, serviceRules, syntheticPolicy } from './policies.ts'

export interface PolicyTemplate {
  id: string
  description: string
  /** What the required variable `Name` names; absent if the template has no variable. */
  subject?: string
  rules(name: string): string
}

const READ = 'policy = "read"'
const WRITE = 'policy = "write"'
const DISCOVERY = [...block('node_prefix ""', READ), ...block('service_prefix ""', READ)]
/** Consul indents these with spaces. A synthetic policy's ID depends on the exact text. */
const NOMAD_AGENT = [
  ...block('agent_prefix ""', READ),
  ...block('node_prefix ""', READ),
  ...block('service_prefix ""', WRITE),
].map((line) => line.replace('\t', '  '))

const templateId = (last: number) => `00000000-0000-0000-0000-00000000000${last}`

/** Sorted by name. */
export const POLICY_TEMPLATES: ReadonlyMap<string, PolicyTemplate> = new Map(
  Object.entries<PolicyTemplate>({
    'builtin/api-gateway': {
      id: templateId(8),
      description: 'Lets an API gateway register itself, read its configuration and discover services.',
      subject: 'API gateway',
      rules: (name) => rulesText(['mesh = "read"', ...DISCOVERY, ...block(`service "${name}"`, WRITE)]),
    },
    'builtin/dns': {
      id: templateId(5),
      description: 'Lets an agent answer DNS queries for nodes, services and prepared queries.',
      rules: () => rulesText([...DISCOVERY, ...block('query_prefix ""', READ)]),
    },
    'builtin/node': {
      id: templateId(4),
      description: 'Lets an agent register its node and discover services.',
      subject: 'node',
      rules: nodeRules,
    },
    'builtin/nomad-client': {
      id: templateId(9),
      description: 'Lets a Nomad client register services and discover Nomad servers.',
      rules: () => rulesText(NOMAD_AGENT),
    },
    'builtin/nomad-server': {
      id: templateId(6),
      description: 'Lets a Nomad server register services and manage ACL tokens.',
      rules: () => rulesText(['acl = "write"', ...NOMAD_AGENT]),
    },
    'builtin/service': {
      id: templateId(3),
      description: 'Lets a service register itself and its sidecar proxy, and discover services and nodes.',
      subject: 'service',
      rules: serviceRules,
    },
    'builtin/workload-identity': {
      id: templateId(7),
      description: "For Consul's experimental v2 catalog. Grants nothing in Proconsul, which has no such catalog.",
      subject: 'workload identity',
      rules: (name) => block(`identity "${name}"`, WRITE).join('\n'),
    },
  }),
)

/**
 * Text that cannot leave an HCL string. Writes accept less, but rows from a snapshot, another datacenter or another
 * version's leader were not validated here.
 */
const INERT_NAME = /^[\w.-]{1,256}$/

/** A templated policy as it is stored, or as the HTTP API represents it. */
export interface TemplateUse {
  TemplateName: string
  TemplateVariables?: { Name?: string } | null
  Datacenters?: string[] | null
}

/** The value of the variable `Name`; "" if it is not set. */
export function variableOf({ TemplateVariables }: Pick<TemplateUse, 'TemplateVariables'>): string {
  return TemplateVariables?.Name ?? ''
}

/** @returns undefined if the template is unknown or its variable is unsafe: such an entry grants nothing */
export function templatedPolicy(use: TemplateUse): AclPolicy | undefined {
  const template = POLICY_TEMPLATES.get(use.TemplateName)
  const name = variableOf(use)
  if (template === undefined || (template.subject !== undefined && !INERT_NAME.test(name))) return undefined
  const description = `synthetic policy generated from templated policy: ${use.TemplateName}`
  return syntheticPolicy(template.rules(name), description, use.Datacenters ?? null)
}

/** The template's name, followed by its variable in parentheses if that is set. */
export function templatedLabel(use: TemplateUse): string {
  const name = variableOf(use)
  return name === '' ? use.TemplateName : `${use.TemplateName} (${name})`
}
