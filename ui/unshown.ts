/** The rule for forms and summaries: each field that is set is shown, or named as one that is not. */

/**
 * The paths of the fields that are set and not shown, such as `LoadBalancer.HashPolicies`. It reads the value itself,
 * so it also finds the fields of later versions.
 * @param shown paths, each with all that is below it. A list has no part in a path.
 */
export function unshown(value: unknown, shown: readonly string[]): string[] {
  if (Array.isArray(value)) return [...new Set(value.flatMap((item) => unshown(item, shown)))]
  return Object.entries(value ?? {}).flatMap(([name, field]) => {
    if (!isSet(field) || shown.includes(name) || isImplied(name, field)) return []
    const below = shown.flatMap((path) => {
      const [first, ...rest] = path.split('.')
      return first === name ? rest.join('.') : []
    })
    return below.length === 0 ? name : unshown(field, below).map((path) => `${name}.${path}`)
  })
}

function isSet(value: unknown): boolean {
  if (typeof value === 'object' && value !== null) return Object.values(value).some(isSet)
  return Boolean(value) && value !== '0s'
}

/** What the servers add, and nobody has set. */
const isImplied = (name: string, value: unknown) =>
  ['CreateIndex', 'ModifyIndex', 'Hash'].includes(name) ||
  (['Namespace', 'Partition'].includes(name) && value === 'default')
