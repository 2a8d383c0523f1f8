/** The roles and tokens that link to a policy or role. */
import { KeyRound, Users } from 'lucide-preact'
import type { ComponentChildren } from 'preact'
import { useMemo } from 'preact/hooks'
import type { AclRole, AclTokenListed } from '../../../src/api/index.ts'
import { Card, LiveValue, RowName, Table } from '../../components/kit/index.ts'
import { type Live, useLive } from '../../live.ts'
import { LockoutWarning } from './document-form.tsx'
import { aclLink, aclRead, linksTo, tokenName } from './links.ts'
import { useTexts } from './texts.ts'

interface User {
  kind: 'roles' | 'tokens'
  id: string
  name: string
  /** The role through which a token has the policy. */
  role?: string | undefined
}

/** @param id undefined reads nothing */
export function useUsers(datacenter: string, of: 'policy' | 'role', id: string | undefined): Live<User[]> {
  const roles = useLive<AclRole[]>(id && of === 'policy' ? aclRead(datacenter, ['roles']) : undefined).value
  const having = useMemo(() => (roles ?? []).filter(({ Policies }) => linksTo(Policies, id)), [roles, id])
  // The API's filter finds only direct links.
  const query: Record<string, string> = having.length > 0 ? {} : { [of]: id ?? '' }
  const tokens = useLive<AclTokenListed[]>(
    id && (of === 'role' || roles) ? aclRead(datacenter, ['tokens'], query) : undefined,
  )
  const value = useMemo(() => {
    if (tokens.value === undefined) return undefined
    const users = having.map(({ ID, Name }): User => ({ kind: 'roles', id: ID, name: Name }))
    for (const token of tokens.value) {
      const isDirect = linksTo(of === 'role' ? token.Roles : token.Policies, id)
      const role = isDirect ? undefined : having.find(({ ID }) => linksTo(token.Roles, ID))?.Name
      if (isDirect || role) users.push({ kind: 'tokens', id: token.AccessorID, name: tokenName(token), role })
    }
    return users
  }, [tokens.value, having])
  return { ...tokens, value }
}

export function UsedBy({ datacenter, users }: { datacenter: string; users: Live<User[]> }) {
  const texts = useTexts()
  const name = ({ kind, id, name }: User) => (
    <RowName href={aclLink(datacenter, kind, id)} icon={kind === 'roles' ? Users : KeyRound}>
      {name}
    </RowName>
  )
  const type = ({ kind, role }: User) =>
    kind === 'roles' ? texts.bindTypes.role : role ? `${texts.token}, ${texts.throughRole(role)}` : texts.token
  const columns = [
    { id: 'Name', header: texts.name, cell: name },
    { id: 'Type', header: texts.type, cell: type },
  ]
  return (
    <div class="form">
      <Card title={texts.usedBy} flush={Boolean(users.value?.length)}>
        <LiveValue live={users}>
          {(rows) => (
            <Table
              label={texts.usedBy}
              {...{ rows, columns }}
              keyOf={({ id }) => id}
              empty={<p class="quiet">{texts.unused}</p>}
            />
          )}
        </LiveValue>
      </Card>
    </div>
  )
}

/** What the confirmation of a deletion says about its effect. */
export function deleteWarningOf(users: Live<User[]>, affectsOwn: boolean): ComponentChildren {
  const count = users.value?.length ?? 0
  return (
    <>
      {count > 0 && <p>{useTexts.current().inUse(count)}</p>}
      {affectsOwn && <LockoutWarning />}
    </>
  )
}
