/** How the parts of an intention are shown, in lists, forms and confirmations alike. */

import { Ban, Check, ListFilter } from 'lucide-preact'
import type { IntentionJwt, IntentionPermission } from '../../../src/api/index.ts'
import { Badge, MoreFields } from '../../components/kit/index.ts'
import { unshown } from '../../unshown.ts'
import { Conditions } from '../mesh/conditions.tsx'
import { type Access, type Pair, WILDCARD } from './model.ts'
import { useTexts } from './texts.ts'

export const ACCESS_ICONS = { allow: Check, deny: Ban, 'app-aware': ListFilter }
const TONES = { allow: 'passing', deny: 'critical', 'app-aware': 'accent' } as const

export function AccessBadge({ access }: { access: Access }) {
  return (
    <Badge tone={TONES[access]} icon={ACCESS_ICONS[access]}>
      {useTexts().accesses[access]}
    </Badge>
  )
}

export const nameLabel = (name: string): string => (name === WILDCARD ? useTexts.current().allServices : name)

/** "" for a local source. */
export function originLabel({ peer, group }: Pair): string {
  const texts = useTexts.current()
  return peer !== '' ? texts.peer(peer) : group !== '' ? texts.group(group) : ''
}

export function pairLabel(pair: Pair): string {
  const origin = originLabel(pair)
  return `${origin === '' ? pair.source : useTexts.current().withOrigin(pair.source, origin)} → ${pair.destination}`
}

/** "" if no JWT is required. */
export function jwtLabel(jwt: IntentionJwt | undefined): string {
  const names = (jwt?.Providers ?? []).map(({ Name, VerifyClaims }) => {
    const claims = (VerifyClaims ?? []).map(({ Path = [], Value = '' }) => `${Path.join('.')} = ${Value}`)
    return claims.length === 0 ? Name : `${Name} (${claims.join(', ')})`
  })
  return names.length === 0 ? '' : useTexts.current().jwt(names.join(', '))
}

export function PermissionList({ permissions }: { permissions: readonly IntentionPermission[] }) {
  return (
    <ol class="intention-rule-list">
      {permissions.map(({ Action, HTTP, JWT, ...others }, at) => (
        <li key={at}>
          <AccessBadge access={Action} />
          <div>
            <Conditions match={HTTP} />
            {jwtLabel(JWT)}
            <MoreFields names={unshown(others, [])} />
          </div>
        </li>
      ))}
    </ol>
  )
}
