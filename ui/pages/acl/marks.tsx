/** Small parts that several ACL pages show: badges, the summary of what a token or role has, and masked secrets. */
import { Crown, Eye, EyeOff } from 'lucide-preact'
import { useMemo, useState } from 'preact/hooks'
import type { AclRole, AclToken } from '../../../src/api/index.ts'
import { Badge, Button, Copy } from '../../components/kit/index.ts'
import { useLive } from '../../live.ts'
import { useOwnToken } from '../../login/identity.ts'
import { ANONYMOUS_TOKEN_ID, aclRead, linksTo, MANAGEMENT_POLICY_ID } from './links.ts'
import { useTexts } from './texts.ts'

export type Holder = Pick<AclToken, 'Policies' | 'Roles' | 'ServiceIdentities' | 'NodeIdentities' | 'TemplatedPolicies'>

/** The names of its policies, roles, identities and templates. */
export function grantsOf({ Policies, Roles, ServiceIdentities, NodeIdentities, TemplatedPolicies }: Holder): string[] {
  return [
    ...(Policies ?? []).map(({ Name }) => Name),
    ...(Roles ?? []).map(({ Name }) => `role:${Name}`),
    ...(ServiceIdentities ?? []).map(({ ServiceName }) => `service:${ServiceName}`),
    ...(NodeIdentities ?? []).map(({ NodeName }) => `node:${NodeName}`),
    ...(TemplatedPolicies ?? []).map(
      ({ TemplateName, TemplateVariables }) =>
        TemplateName + (TemplateVariables?.Name ? ` (${TemplateVariables.Name})` : ''),
    ),
  ]
}

/** @returns a test for whether a token or role has the policy, itself or through a role; the same until roles change */
export function useHasPolicy(datacenter: string, policyId = MANAGEMENT_POLICY_ID): (holder: Holder) => boolean {
  const { value: roles } = useLive<AclRole[]>(aclRead(datacenter, ['roles']))
  return useMemo(() => {
    const having = new Set(roles?.filter(({ Policies }) => linksTo(Policies, policyId)).map(({ ID }) => ID))
    return ({ Policies, Roles = [] }) => linksTo(Policies, policyId) || Roles.some(({ ID }) => having.has(ID))
  }, [roles, policyId])
}

export function ManagementBadge() {
  const texts = useTexts()
  return (
    <Badge tone="warning" icon={Crown} title={texts.managementHelp}>
      {texts.management}
    </Badge>
  )
}

export function TokenBadges({ accessor, isManagement }: { accessor: string; isManagement: boolean }) {
  const texts = useTexts()
  const isOwn = useOwnToken()?.AccessorID === accessor
  return (
    <>
      {isManagement && <ManagementBadge />}
      {isOwn && <Badge tone="accent">{texts.yours}</Badge>}
      {accessor === ANONYMOUS_TOKEN_ID && <Badge title={texts.anonymousHelp}>{texts.anonymous}</Badge>}
    </>
  )
}

/** The secret is not in the page until it is revealed. */
export function Secret({ secret, what }: { secret: string; what: string }) {
  const texts = useTexts()
  const [revealed, setRevealed] = useState<string>()
  const isShown = revealed === secret
  return (
    <Copy text={secret} what={what}>
      {isShown ? (
        <code class="acl-secret">{secret}</code>
      ) : (
        <code role="img" aria-label={texts.masked}>
          ••••••••••••••••
        </code>
      )}
      <Button
        kind="ghost"
        small
        icon={isShown ? EyeOff : Eye}
        label={isShown ? texts.hide(what) : texts.reveal(what)}
        onClick={() => setRevealed(isShown ? undefined : secret)}
      />
    </Copy>
  )
}
