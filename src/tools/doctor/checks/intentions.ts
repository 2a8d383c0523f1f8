/** The check for intentions that name no service, and so decide nothing. */
import { isFederated } from '../../../api/overview/federation.ts'
import { nearestName } from '../../../base/text/nearest.ts'
import type { Check } from '../facts.ts'
import { firstLines, listOf } from '../wording.ts'

/** It is only advice, since a service may be registered after its intention. */
const COMMON = { Severity: 'info', Check: 'intention', Manual: 'guides/service-mesh.md' } as const
/** Each is compared with all names in the catalog. */
const COMPARED_MAX = 20

const withoutDigits = (name: string) => name.replace(/\d/g, '')

/** A misspelling, or a service's name with a suffix. A name with another number is taken for another service. */
function similarService(name: string, services: readonly string[]): string | undefined {
  const candidates = services.filter((each) => each !== 'consul' && withoutDigits(each) !== withoutDigits(name))
  return nearestName(name, candidates) ?? candidates.find((each) => name.startsWith(`${each}-`))
}

export const unknownNames: Check = function* ({ intentions, failing, federation }) {
  const isAlone = federation !== undefined && !isFederated(federation)
  // Intentions apply to all datacenters, and ACLs may hide services.
  if (intentions === undefined || !failing?.isComplete || !isAlone) return
  const { pairs, services } = intentions
  const known = new Set(['*', ...services.flatMap((name) => [name, name.replace(/-sidecar-proxy$/, '')])])
  const textOf = ({ source, destination }: (typeof pairs)[number]) => `${source} => ${destination}`
  const written = new Set(pairs.map(textOf))
  const unknown = pairs.flatMap((pair) =>
    (['source', 'destination'] as const).flatMap((end) => (known.has(pair[end]) ? [] : { pair, end, name: pair[end] })),
  )
  const rest: typeof unknown = []
  for (const [at, each] of unknown.entries()) {
    const { pair, end, name } = each
    const similar = at < COMPARED_MAX ? similarService(name, services) : undefined
    // If the similar service has such an intention too, both names are meant.
    if (similar === undefined || written.has(textOf({ ...pair, [end]: similar }))) rest.push(each)
    else
      yield {
        ...COMMON,
        Summary: `The ${end} of the intention ${textOf(pair)} names no registered service, while ${similar} exists.`,
        Evidence: [`an intention applies only to the exact name, so this one does not apply to ${similar}`],
        Remedy: `If ${similar} is meant, write the intention with that name. If ${name} is yet to be registered, nothing is wrong.`,
      }
  }
  if (rest.length === 0) return
  yield {
    ...COMMON,
    Summary: `Intentions name ${listOf(rest.map(({ name }) => name))}, which the catalog does not have.`,
    Evidence: firstLines([...new Set(rest.map(({ pair }) => textOf(pair)))]),
    Remedy: 'Correct the names, unless those services are yet to be registered or need no registration.',
  }
}
