/** Which prepared query a name or an ID leads to, as the servers decide it. */
import type { PreparedQuery } from '../../../src/api/index.ts'

type Named = Pick<PreparedQuery, 'ID' | 'Name' | 'Template'>

/** An ID comes first, then a whole name, then the template with the longest prefix. */
function resolve(queries: readonly Named[], idOrName: string): string | undefined {
  const wanted = idOrName.toLowerCase()
  const nameOf = ({ Name = '' }: Named) => Name.toLowerCase()
  const byId = queries.find(({ ID }) => ID === wanted)
  if (byId) return byId.Template?.Type ? undefined : byId.ID
  return queries
    .filter((each) => (each.Template?.Type ? wanted.startsWith(nameOf(each)) : wanted === nameOf(each)))
    .sort((a, b) => nameOf(b).length - nameOf(a).length)[0]?.ID
}

/** @returns whether a name or ID stops leading to the query when that is renamed or, without a new name, deleted */
export function losesQuery(all: readonly Named[], query: Named, newName?: string): (idOrName: string) => boolean {
  const others = all.filter(({ ID }) => ID !== query.ID)
  const before = [...others, query]
  const after = newName === undefined ? others : [...others, { ...query, Name: newName }]
  return (idOrName) => resolve(before, idOrName) === query.ID && resolve(after, idOrName) !== query.ID
}
