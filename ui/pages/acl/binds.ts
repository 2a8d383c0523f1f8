/** Which roles and policies a binding rule can grant. It names them, so a rename or a deletion breaks it. */
import type { AclBindingRule } from '../../../src/api/index.ts'

/** A variable in the rule's name can stand for any text. Names are found whatever their case. */
export function mayBind(rule: Pick<AclBindingRule, 'BindType' | 'BindName'>, type: string, name: string): boolean {
  if (rule.BindType !== type) return false
  const wanted = name.toLowerCase()
  const [first = '', ...others] = rule.BindName.toLowerCase().split(/\$\{[^{}]*\}/)
  const last = others.pop()
  if (last === undefined) return first === wanted
  let end = first.length
  for (const part of others) {
    const at = wanted.indexOf(part, end)
    if (at < 0) return false
    end = at + part.length
  }
  return wanted.startsWith(first) && wanted.slice(end).endsWith(last)
}
