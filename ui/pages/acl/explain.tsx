/** Why a token may or may not do something. The question is in the URL, so that it can be shared. */
import { useEffect, useMemo, useState } from 'preact/hooks'
import type { AclExplained, AclTokenExpanded, AclTokenListed } from '../../../src/api/index.ts'
import { agentOf, isForbidden, isUnknownToken, reasonOf } from '../../agent.ts'
import {
  Card,
  ComboField,
  Facts,
  Forbidden,
  Loading,
  Notice,
  PageHeader,
  SelectField,
  TextField,
  updateQuery,
  useQuery,
} from '../../components/kit/index.ts'
import { useConnected, useLive } from '../../live.ts'
import { usePermission } from '../../permissions.ts'
import { usePreference } from '../../session.ts'
import { aclLink, aclRead, tokenName } from './links.ts'
import { useTexts } from './texts.ts'

const NAMED = ['service', 'intention', 'node', 'key', 'session', 'agent', 'event', 'query', 'role']
const RESOURCES = [...NAMED, 'acl', 'operator', 'mesh', 'peering', 'keyring']
const accessesOf = (resource: string) =>
  resource === 'key' ? ['read', 'list', 'write', 'write-prefix'] : ['read', 'write']
const optionsOf = (values: readonly string[], current: string) =>
  [...new Set([...values, current])].map((value) => ({ value, label: value }))

const UUID = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i
const TYPING_MS = 200

export function ExplainPage({ datacenter }: { datacenter: string }) {
  const texts = useTexts()
  const accessor = useQuery('accessor')
  const mayRead = usePermission(datacenter, 'acl', 'read')
  const tokens = useLive<AclTokenListed[]>(mayRead ? aclRead(datacenter, ['tokens']) : undefined).value
  const options = useMemo(
    () => (tokens ?? []).map((token) => ({ value: token.AccessorID, detail: token.Description })),
    [tokens],
  )
  // Only a known accessor ID goes into the URL: the text could be a secret that was pasted by mistake.
  const [typed, setTyped] = useState<string>()
  const choose = (text: string) => {
    const isChosen = text === '' || options.some(({ value }) => value === text)
    setTyped(isChosen ? undefined : text)
    if (isChosen) updateQuery({ accessor: text })
  }
  const chosen = tokens?.find(({ AccessorID }) => AccessorID === accessor)
  return (
    <>
      <PageHeader
        title={texts.explain}
        crumbs={[{ label: texts.kinds.tokens.title, href: aclLink(datacenter, 'tokens') }]}
        description={texts.explainHelp}
      />
      {(mayRead || accessor !== '') && (
        <ComboField
          label={texts.token}
          help={
            chosen && typed === undefined ? (
              <a href={aclLink(datacenter, 'tokens', accessor)}>{tokenName(chosen)}</a>
            ) : (
              texts.tokenHelp
            )
          }
          placeholder={texts.yours}
          options={options}
          value={typed ?? accessor}
          onChange={choose}
        />
      )}
      {typed === undefined && (accessor === '' || UUID.test(accessor)) && (
        <Explain datacenter={datacenter} accessor={accessor} />
      )}
    </>
  )
}

/** @param accessor "" for the token in use */
export function Explain({ datacenter, accessor }: { datacenter: string; accessor: string }) {
  const texts = useTexts()
  const Resource = useQuery('resource') || 'service'
  const Access = useQuery('access') || 'read'
  const name = useQuery('name')
  const Segment = NAMED.includes(Resource) ? name : ''
  const mayRead = usePermission(datacenter, 'acl', 'read')
  const changes = useAclChanges(datacenter, accessor, mayRead)
  const question = JSON.stringify([datacenter, accessor, Resource, Access, Segment, usePreference('token')])
  const [answer, setAnswer] = useState<{ question: string; explained?: AclExplained; error?: unknown }>()
  useEffect(() => {
    const abort = new AbortController()
    const ask = () =>
      agentOf(datacenter)
        .acl.explain({ Resource, Access, Segment }, { accessor, signal: abort.signal })
        .then(
          (explained) => ({ explained }),
          (error: unknown) => ({ error }),
        )
        .then((result) => abort.signal.aborted || setAnswer({ question, ...result }))
    const timer = setTimeout(ask, answer === undefined ? 0 : TYPING_MS)
    return () => {
      clearTimeout(timer)
      abort.abort()
    }
  }, [question, ...changes])
  const { explained, error } = answer?.question === question ? answer : {}
  const chooseResource = (resource: string) =>
    updateQuery({ resource, access: accessesOf(resource).includes(Access) ? Access : '' })
  return (
    <Card>
      <div class="form-row">
        <SelectField
          label={texts.resource}
          value={Resource}
          options={optionsOf(RESOURCES, Resource)}
          onChange={chooseResource}
        />
        <SelectField
          label={texts.action}
          value={Access}
          options={optionsOf(accessesOf(Resource), Access)}
          onChange={(access) => updateQuery({ access })}
        />
        {NAMED.includes(Resource) && (
          <TextField
            mono
            label={Resource === 'intention' ? texts.destination : texts.segment}
            trims
            value={name}
            onChange={(text) => updateQuery({ name: text })}
          />
        )}
      </div>
      <div class="acl-answer" aria-live="polite">
        {explained ? (
          <Answer {...{ datacenter, explained, mayRead }} />
        ) : error === undefined ? (
          <Loading />
        ) : isForbidden(error) && !isUnknownToken(error) ? (
          <Forbidden reason={reasonOf(error)} />
        ) : (
          <Notice tone="critical">{reasonOf(error)}</Notice>
        )}
      </div>
    </Card>
  )
}

/** Values that change when the token, a role or a policy does. The reads of an explanation cannot block themselves. */
function useAclChanges(datacenter: string, accessor: string, mayRead: boolean): unknown[] {
  return [
    useConnected(),
    useLive(aclRead(datacenter, ['token', accessor || 'self'])).value,
    useLive(mayRead ? aclRead(datacenter, ['roles']) : undefined).value,
    useLive(mayRead ? aclRead(datacenter, ['policies']) : undefined).value,
  ]
}

function Answer({ datacenter, explained, mayRead }: { datacenter: string; explained: AclExplained; mayRead: boolean }) {
  const texts = useTexts()
  const { Allow, Resource, Access, Segment, Reason } = explained
  const { Kind, ID, Name, Role, Rule } = Reason
  const link = (kind: string, id: string | undefined, name: string) =>
    mayRead && id ? <a href={aclLink(datacenter, kind, id)}>{name}</a> : name
  const what = `${Resource}:${Access}${NAMED.includes(Resource) ? ` ${JSON.stringify(Segment ?? '')}` : ''}`
  return (
    <Notice tone={Allow ? 'passing' : 'warning'} title={`${Allow ? texts.allowed : texts.denied}: ${what}`}>
      {Kind === 'default-policy' ? (
        texts.byDefault(Allow)
      ) : (
        <Facts
          inline
          facts={[
            [texts.rule, Rule && <code>{Rule}</code>],
            [texts.sources[Kind], link('policies', ID, Name)],
            [texts.role, Role && link('roles', Role.ID, Role.Name)],
          ]}
        />
      )}
    </Notice>
  )
}

/** The policies that apply to a token, with those that its identities and templates generate. */
export function EffectiveRules({ datacenter, accessor }: { datacenter: string; accessor: string }) {
  const texts = useTexts()
  const changes = useAclChanges(datacenter, accessor, true)
  const token = usePreference('token')
  const [read, setRead] = useState<{ token: string; value?: AclTokenExpanded; failure?: string }>()
  useEffect(() => {
    const abort = new AbortController()
    agentOf(datacenter)
      .acl.tokens.readExpanded(accessor, { signal: abort.signal })
      .then(
        (value) => ({ value }),
        (error: unknown) => ({ failure: reasonOf(error) }),
      )
      .then((result) => abort.signal.aborted || setRead({ token, ...result }))
    return () => abort.abort()
  }, [token, ...changes])
  const { value, failure } = read?.token === token ? read : {}
  if (value === undefined) return failure === undefined ? null : <Notice tone="critical">{failure}</Notice>
  const { ExpandedPolicies, ExpandedRoles, Policies } = value
  const stored = new Set(
    [...(Policies ?? []), ...(ExpandedRoles ?? []).flatMap((role) => role.Policies ?? [])].map(({ ID }) => ID),
  )
  return (
    <Card title={texts.effective} description={texts.effectiveHelp}>
      {!ExpandedPolicies?.length && <p class="quiet">{texts.noRules}</p>}
      {ExpandedPolicies?.map(({ ID, Name, Description, Rules, Datacenters }) => (
        <div key={ID}>
          <p>
            {stored.has(ID) ? <a href={aclLink(datacenter, 'policies', ID)}>{Name}</a> : Description}
            <span class="quiet">
              {ExpandedRoles?.filter((role) => role.Policies?.some((link) => link.ID === ID)).map(
                (role) => ` · ${texts.throughRole(role.Name)}`,
              )}
              {Datacenters?.length ? ` · ${Datacenters.join(', ')}` : ''}
            </span>
          </p>
          <pre class="acl-snippet">{Rules.trim()}</pre>
        </div>
      ))}
    </Card>
  )
}
