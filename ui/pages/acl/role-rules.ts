/** The policies whose `role` and `role_prefix` rules decide who may hand a role out. They refer to it by name. */
import type { Consul } from '../../../src/api/index.ts'
import type { NamedRule } from '../../../src/model/acl/rule-words.ts'
import { type Affected, readFirst } from '../../components/kit/index.ts'
import { aclLink } from './links.ts'
import { useUserTexts } from './user-texts.ts'

export const covers = ({ block, name }: NamedRule, role: string): boolean =>
  block === 'role' ? role === name : role.startsWith(name)

/** The list of policies lacks their rules, so only the first ones are read. */
export async function policiesWith(
  datacenter: string,
  { acl }: Consul,
  options: { signal: AbortSignal },
  refers: (rule: NamedRule) => boolean,
): Promise<{ users: Affected[]; isCut: boolean }> {
  const [{ namedRules }, listed] = await Promise.all([
    import('../../../src/model/acl/rule-words.ts'),
    acl.policies.list(options),
  ])
  const { results, isCut } = await readFirst(listed.value, async ({ ID, Name }) => {
    const text = (await acl.policies.read(ID, options)).Rules ?? ''
    // Parsing a large policy takes long.
    const rules = /role/i.test(text) ? namedRules(text) : []
    const rule = rules.find((each) => ['role', 'role_prefix'].includes(each.block) && refers(each))
    if (rule === undefined) return []
    const kind = useUserTexts.current().policyWith(`${rule.block} ${JSON.stringify(rule.name)}`)
    return [{ kind, name: Name, href: aclLink(datacenter, 'policies', ID) }]
  })
  return { users: results.flat(), isCut }
}
