/** `config`, `config/new` and `config/KIND/NAME`. */
import type { Route } from '../../router.ts'
import { NewEntry } from './create.tsx'
import { Entry } from './entry.tsx'
import { Entries } from './list.tsx'

export default function Config({ route }: { route: Route }) {
  const [, kind = '', ...rest] = route.path
  const { datacenter, query } = route
  const name = rest.join('/')
  if (kind === 'new' || kind === 'create') return <NewEntry key={datacenter} datacenter={datacenter} query={query} />
  if (name === '') return <Entries datacenter={datacenter} />
  return <Entry key={`${datacenter} ${kind} ${name}`} datacenter={datacenter} id={{ kind, name }} />
}
