/** The roles, binding rules and tokens that refer to a policy or role. */
import { useMemo } from 'preact/hooks'
import type { AclBindingRule, AclRole, AclTokenListed } from '../../../src/api/index.ts'
import { agentOf } from '../../agent.ts'
import { type Affected, Card, LiveValue, RowName, Table } from '../../components/kit/index.ts'
import { useRequest } from '../../components/use-request.ts'
import { type Live, useLive } from '../../live.ts'
import { aclRead, linksTo } from './links.ts'
import { covers, policiesWith } from './role-rules.ts'
import { useTexts } from './texts.ts'
import { useUserTexts } from './user-texts.ts'
import { type Grant, grants, roleUsers, ruleUsers, tokenUsers } from './users.ts'

interface UsedByProps {
  datacenter: string
  of: Grant
  object: { ID: string; Name: string }
}

function useUsers({ datacenter, of, object: { ID, Name } }: UsedByProps): Live<Affected[]> {
  const texts = useTexts()
  const roles = useLive<AclRole[]>(of === 'policy' ? aclRead(datacenter, ['roles']) : undefined)
  const rules = useLive<AclBindingRule[]>(aclRead(datacenter, ['binding-rules']))
  const having = useMemo(() => (roles.value ?? []).filter(({ Policies }) => linksTo(Policies, ID)), [roles.value, ID])
  // The API's filter finds only direct links.
  const query: Record<string, string> = having.length > 0 ? {} : { [of]: ID }
  const tokens = useLive<AclTokenListed[]>(
    of === 'role' || roles.value ? aclRead(datacenter, ['tokens'], query) : undefined,
  )
  const value = useMemo(
    () =>
      tokens.value &&
      rules.value && [
        ...roleUsers(datacenter, having),
        ...ruleUsers(datacenter, rules.value.filter(grants(of, Name, having))),
        ...tokenUsers(datacenter, tokens.value, of, ID, having),
      ],
    [tokens.value, rules.value, having, Name, texts],
  )
  return { ...([roles, rules].find(({ failure }) => failure !== undefined) ?? tokens), value }
}

export function UsedBy(props: UsedByProps) {
  const texts = useTexts()
  const { unused, policiesUnread } = useUserTexts()
  const { datacenter, of, object } = props
  const linking = useUsers(props)
  // This takes a request for each policy, so it is not kept up to date.
  const policies = useRequest(of === 'role' ? `${datacenter}/${object.Name}` : undefined, (signal) =>
    policiesWith(datacenter, agentOf(datacenter), { signal }, (rule) => covers(rule, object.Name)),
  )
  const isUnread = policies.failure !== undefined || policies.value?.isCut === true
  const isReady = of !== 'role' || isUnread || policies.value !== undefined
  const users = { ...linking, value: isReady ? linking.value?.concat(policies.value?.users ?? []) : undefined }
  const columns = [
    { id: 'Name', header: texts.name, cell: ({ name, href }: Affected) => <RowName href={href}>{name}</RowName> },
    { id: 'Type', header: texts.type, cell: ({ kind }: Affected) => kind },
  ]
  return (
    <div class="form">
      <Card title={texts.usedBy} flush={Boolean(users.value?.length)}>
        <LiveValue live={users}>
          {(rows) => (
            <Table
              label={texts.usedBy}
              {...{ rows, columns }}
              keyOf={({ href }) => href!}
              empty={isUnread ? <span /> : <p class="quiet">{unused(datacenter)}</p>}
            />
          )}
        </LiveValue>
      </Card>
      {isUnread && users.value && <p class="quiet small">{policiesUnread}</p>}
    </div>
  )
}
