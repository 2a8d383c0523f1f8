/**
 * Routes the ACL pages. The URLs are Consul's: `acls/tokens`, `acls/tokens/create`, `acls/tokens/ID`, the same for
 * policies and roles, and `acls/auth-methods/NAME/auth-method` or `binding-rules`. `new` means `create`.
 */
import { ShieldOff } from 'lucide-preact'
import { useLayoutEffect } from 'preact/hooks'
import { Empty, PageHeader } from '../../components/kit/index.ts'
import { navigate, type Route } from '../../router.ts'
import { settings } from '../../settings.ts'
import { AuthMethodPage } from './auth-method.tsx'
import { ExplainPage } from './explain.tsx'
import { aclLink, isCreate, KINDS } from './links.ts'
import { AuthMethods, Policies, Roles, Tokens } from './lists.tsx'
import { PolicyPage } from './policy.tsx'
import { RolePage } from './role.tsx'
import { useTexts } from './texts.ts'
import { TokenPage } from './token.tsx'

const PAGES = {
  tokens: [Tokens, TokenPage],
  policies: [Policies, PolicyPage],
  roles: [Roles, RolePage],
  'auth-methods': [AuthMethods, AuthMethodPage],
} as const

const ENABLING = `acl {
  enabled                  = true
  default_policy           = "deny"
  enable_token_persistence = true
}`

export default function Acl({ route }: { route: Route }) {
  const texts = useTexts()
  const { datacenter } = route
  const [, section, name = '', ...rest] = route.path
  const kind = KINDS.find((each) => each === section)
  const isLost = kind === undefined && section !== 'explain'
  useLayoutEffect(() => {
    if (isLost) navigate(aclLink(datacenter, 'tokens') + location.search, { replace: true })
  }, [isLost])
  if (!settings.acl) {
    return (
      <>
        <PageHeader title={kind ? texts.kinds[kind].title : texts.title} />
        <Empty icon={ShieldOff} title={texts.off}>
          <p>{texts.offHelp}</p>
          <pre class="acl-snippet">{ENABLING}</pre>
        </Empty>
      </>
    )
  }
  if (kind === undefined) return isLost ? null : <ExplainPage datacenter={datacenter} />
  const [List, One] = PAGES[kind]
  if (name === '') return <List key={kind} datacenter={datacenter} />
  // An auth method may be named "create": its own URL always has a tab.
  const id = isCreate(name) && !rest[0] ? undefined : name
  return <One key={`${datacenter}/${kind}/${id}`} datacenter={datacenter} id={id} rest={rest} />
}
