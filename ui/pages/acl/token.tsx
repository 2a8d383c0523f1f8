/** The page of a token: its IDs, its form, and the tabs of its permissions and denials. */

import { CopyPlus, LogIn } from 'lucide-preact'
import { useLayoutEffect } from 'preact/hooks'
import type { AclToken } from '../../../src/api/index.ts'
import { parseGoDuration } from '../../../src/base/go/duration.ts'
import { agentOf, reasonOf } from '../../agent.ts'
import {
  Button,
  Card,
  Checkbox,
  Copy,
  confirm,
  Facts,
  Notice,
  PageHeader,
  RelativeTime,
  Tabs,
  TextField,
  toast,
} from '../../components/kit/index.ts'
import { adopt, useOwnToken } from '../../login/identity.ts'
import { usePermission } from '../../permissions.ts'
import { navigate } from '../../router.ts'
import { settings } from '../../settings.ts'
import { Callers, callersTab } from '../callers/index.tsx'
import { Denials } from './denials.tsx'
import { DocumentForm, type Fields, useDocument } from './document-form.tsx'
import { type GrantsDocument, HIDDEN, removesGrants } from './documents.ts'
import { EffectiveRules, Explain } from './explain.tsx'
import { Grants } from './grants.tsx'
import { ANONYMOUS_TOKEN_ID, aclLink, type ObjectProps, tokenName } from './links.ts'
import { Secret, TokenBadges, useHasPolicy } from './marks.tsx'
import { useTexts } from './texts.ts'

const TTL_NANOS_MIN = 60e9

export function TokenPage({ datacenter, id, rest }: ObjectProps) {
  const texts = useTexts()
  const linkTo = (accessor?: string) => aclLink(datacenter, 'tokens', ...(accessor ? [accessor] : []))
  const draft = useDocument<AclToken>({ datacenter, kind: 'tokens', id, idOf: ({ AccessorID }) => AccessorID, linkTo })
  const token = draft.latest ?? undefined
  const isManagement = useHasPolicy(datacenter)
  const own = useOwnToken()
  const isOwn = token !== undefined && own?.AccessorID === token.AccessorID
  const isAnonymous = id === ANONYMOUS_TOKEN_ID
  const isExplain = id !== undefined && rest[0] === 'permissions'
  const isDenials = id !== undefined && rest[0] === 'denials'
  const isCallers = id !== undefined && rest[0] === 'callers'
  const isForm = !isExplain && !isDenials && !isCallers
  const denialsTab = {
    label: texts.denials.title,
    href: aclLink(datacenter, 'tokens', id ?? '', 'denials'),
    current: isDenials,
  }
  // Leaving the form's tab with edits has been confirmed.
  useLayoutEffect(() => {
    if (!isForm && draft.isDirty) draft.discard()
  }, [isForm])
  return (
    <>
      <PageHeader
        title={token ? tokenName(token) : (id ?? texts.kinds.tokens.create)}
        crumbs={[{ label: texts.kinds.tokens.title, href: linkTo() }]}
        badges={token && <TokenBadges accessor={token.AccessorID} isManagement={isManagement(token)} />}
        description={isAnonymous && texts.anonymousHelp}
        actions={token && !isAnonymous && <TokenActions {...{ datacenter, token, isOwn }} />}
      />
      {token && <TokenFacts datacenter={datacenter} token={token} />}
      {id !== undefined && (
        <Tabs
          label={texts.token}
          tabs={[
            { label: texts.details, href: linkTo(id), current: isForm },
            { label: texts.permissions, href: aclLink(datacenter, 'tokens', id, 'permissions'), current: isExplain },
            ...(settings.snapshot ? [] : [denialsTab]),
            callersTab(aclLink(datacenter, 'tokens', id, 'callers'), isCallers),
          ]}
        />
      )}
      {isExplain ? (
        <>
          <Explain datacenter={datacenter} accessor={id} />
          <EffectiveRules datacenter={datacenter} accessor={id} />
        </>
      ) : isCallers ? (
        <Callers datacenter={datacenter} of={{ accessor: id }} />
      ) : isDenials ? (
        <Denials datacenter={datacenter} accessor={id} />
      ) : (
        <DocumentForm<AclToken, GrantsDocument>
          {...{ datacenter, draft }}
          kind="tokens"
          name={token && !isOwn && !isAnonymous ? tokenName(token) : undefined}
          locksOut={(before, after) => isOwn && removesGrants(before, after)}
        >
          {(fields) => (
            <>
              {isOwn && <Notice>{texts.ownToken}</Notice>}
              <TokenFields {...fields} isNew={id === undefined} />
              <Grants {...fields} datacenter={datacenter} withRoles />
            </>
          )}
        </DocumentForm>
      )}
    </>
  )
}

function TokenFields({ value, set, disabled, isNew }: Fields<GrantsDocument> & { isNew: boolean }) {
  const texts = useTexts()
  const { Description = '', Local = false, ExpirationTTL = '' } = value
  const isTtlValid = ExpirationTTL === '' || (parseGoDuration(ExpirationTTL) ?? 0) >= TTL_NANOS_MIN
  return (
    <Card>
      <TextField
        label={texts.description}
        value={Description}
        readOnly={disabled}
        onChange={(text) => set({ Description: text })}
      />
      {isNew && (
        <>
          <TextField
            label={texts.ttl}
            help={texts.ttlHelp}
            error={isTtlValid ? undefined : texts.ttlInvalid}
            placeholder={texts.never}
            value={ExpirationTTL}
            readOnly={disabled}
            onChange={(text) => set({ ExpirationTTL: text })}
          />
          <Checkbox
            label={texts.localToken}
            help={texts.localHelp}
            checked={Local}
            disabled={disabled}
            onChange={(checked) => set({ Local: checked })}
          />
        </>
      )}
    </Card>
  )
}

function TokenFacts({ datacenter, token }: { datacenter: string; token: AclToken }) {
  const texts = useTexts()
  const { AccessorID, SecretID, AuthMethod, CreateTime, ExpirationTime, Local } = token
  const secret = SecretID === HIDDEN ? texts.secretHidden : <Secret secret={SecretID} what={texts.secret} />
  return (
    <Facts
      inline
      facts={[
        [texts.accessor, <Copy key="accessor" text={AccessorID} what={texts.accessor} />],
        AccessorID !== ANONYMOUS_TOKEN_ID && [texts.secret, secret],
        [texts.scope, Local ? texts.local : texts.global],
        [texts.created, <RelativeTime key="created" time={CreateTime} />],
        [texts.expires, ExpirationTime ? <RelativeTime time={ExpirationTime} /> : texts.never],
        [
          texts.authMethod,
          AuthMethod && <a href={aclLink(datacenter, 'auth-methods', AuthMethod, 'auth-method')}>{AuthMethod}</a>,
        ],
      ]}
    />
  )
}

function TokenActions({ datacenter, token, isOwn }: { datacenter: string; token: AclToken; isOwn: boolean }) {
  const texts = useTexts()
  const mayWrite = usePermission(datacenter, 'acl', 'write')
  const name = tokenName(token)
  const clone = async () => {
    if (!(await confirm({ title: texts.cloneQuestion(name), action: texts.clone }))) return
    try {
      const { AccessorID } = await agentOf(datacenter).acl.tokens.clone(token.AccessorID, {
        Description: texts.cloneOf(name),
      })
      toast(texts.cloned)
      navigate(aclLink(datacenter, 'tokens', AccessorID))
    } catch (error) {
      toast(reasonOf(error), { tone: 'critical' })
    }
  }
  const switchTo = async () => {
    if (await confirm({ title: texts.useQuestion(name), body: texts.useHelp, action: texts.use }))
      adopt(token.SecretID, token, datacenter)
  }
  return (
    <>
      {!isOwn && token.SecretID !== HIDDEN && (
        <Button icon={LogIn} onClick={switchTo}>
          {texts.use}
        </Button>
      )}
      {mayWrite && !token.AuthMethod && (
        <Button icon={CopyPlus} onClick={clone}>
          {texts.clone}
        </Button>
      )}
    </>
  )
}
