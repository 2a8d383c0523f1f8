/** The page of a token: its IDs, its form, and the tabs of its permissions and denials. */
import { CopyPlus, LogIn, RefreshCw } from 'lucide-preact'
import { useLayoutEffect } from 'preact/hooks'
import type { AclToken } from '../../../src/api/index.ts'
import { agentOf, reasonOf } from '../../agent.ts'
import {
  Button,
  Card,
  Copy,
  confirm,
  Facts,
  Notice,
  PageHeader,
  RelativeTime,
  Tabs,
  toast,
} from '../../components/kit/index.ts'
import { adopt, useOwnToken } from '../../login/identity.ts'
import { navigate } from '../../router.ts'
import { settings } from '../../settings.ts'
import { Callers, callersTab } from '../callers/index.tsx'
import { type TokenAccess, useTokenAccess } from './delegation.ts'
import { Denials } from './denials.tsx'
import { DocumentForm, useDocument } from './document-form.tsx'
import { type GrantsDocument, HIDDEN, removesGrants } from './documents.ts'
import { EffectiveRules, Explain } from './explain.tsx'
import { Grants } from './grants.tsx'
import { useIssuing } from './issuing.tsx'
import { useIssuingTexts } from './issuing-texts.ts'
import { ANONYMOUS_TOKEN_ID, aclLink, type ObjectProps, tokenName } from './links.ts'
import { Secret, TokenBadges, useHasPolicy } from './marks.tsx'
import { useTexts } from './texts.ts'
import { TokenFields } from './token-fields.tsx'

export function TokenPage({ datacenter, id, rest }: ObjectProps) {
  const texts = useTexts()
  const linkTo = (accessor?: string) => aclLink(datacenter, 'tokens', ...(accessor ? [accessor] : []))
  const draft = useDocument<AclToken>({ datacenter, kind: 'tokens', id, idOf: ({ AccessorID }) => AccessorID, linkTo })
  const token = draft.latest ?? undefined
  const isManagement = useHasPolicy(datacenter)
  const own = useOwnToken()
  const access = useTokenAccess(datacenter)
  const [dialog, openDialog] = useIssuing(datacenter)
  const issuing = useIssuingTexts()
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
        actions={
          token &&
          !isAnonymous && (
            <TokenActions
              {...{ datacenter, token, isOwn, access }}
              onRotate={() => openDialog({ kind: 'rotate', token })}
            />
          )
        }
      />
      {dialog}
      {token?.SuccessorID && (
        <Notice tone="warning" title={issuing.rotated}>
          <a href={linkTo(token.SuccessorID)}>{issuing.successor}</a>
        </Notice>
      )}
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
          mayDelete={token !== undefined && access.manages(token)}
          name={token && !isOwn && !isAnonymous ? tokenName(token) : undefined}
          locksOut={(before, after) => isOwn && removesGrants(before, after)}
        >
          {(fields) => (
            <>
              {isOwn && <Notice>{texts.ownToken}</Notice>}
              <Card>
                <TokenFields {...fields} isNew={id === undefined} />
              </Card>
              <Grants {...fields} datacenter={datacenter} withRoles />
            </>
          )}
        </DocumentForm>
      )}
    </>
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

interface ActionsProps {
  datacenter: string
  token: AclToken
  isOwn: boolean
  access: TokenAccess
  onRotate(): void
}

function TokenActions({ datacenter, token, isOwn, access, onRotate }: ActionsProps) {
  const texts = useTexts()
  const issuing = useIssuingTexts()
  const isRenewable = !token.AuthMethod && !token.SuccessorID
  const name = tokenName(token)
  const clone = async () => {
    const reach = token.Local ? 'datacenter' : 'replicated'
    if (!(await confirm({ title: texts.cloneQuestion(name), action: texts.clone, reach }))) return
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
    if (await confirm({ title: texts.useQuestion(name), body: texts.useHelp, action: texts.use, reach: 'browser' }))
      adopt(token.SecretID, token, datacenter)
  }
  return (
    <>
      {!isOwn && token.SecretID !== HIDDEN && (
        <Button icon={LogIn} onClick={switchTo}>
          {texts.use}
        </Button>
      )}
      {isRenewable && access.manages(token) && (
        <Button icon={RefreshCw} onClick={onRotate}>
          {issuing.rotate}
        </Button>
      )}
      {isRenewable && access.isOperator && (
        <Button icon={CopyPlus} onClick={clone}>
          {texts.clone}
        </Button>
      )}
    </>
  )
}
