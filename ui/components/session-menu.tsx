/**
 * The account entry of the sidebar: log in, who is logged in, log out. It also asks for a login when the token ends.
 */
import { CircleUser, LogIn, TriangleAlert } from 'lucide-preact'
import { useContext, useLayoutEffect } from 'preact/hooks'
import type { AclToken } from '../../src/api/index.ts'
import { reasonOf } from '../agent.ts'
import { LoginDialog } from '../login/dialog.tsx'
import { logOut, useIdentity, useIdentityWatch } from '../login/identity.ts'
import { closeLogin, openLogin, useLoginOpen } from '../login/prompt.ts'
import { useTexts } from '../login/texts.ts'
import { usePermission } from '../permissions.ts'
import { linkTo, mayLeave } from '../router.ts'
import { usePreference } from '../session.ts'
import { settings } from '../settings.ts'
import { Facts, Icon, Popover, RelativeTime, RouteContext, TagList, toast } from './kit/index.ts'

export function SessionMenu() {
  return settings.acl ? <Account /> : null
}

function Account() {
  const texts = useTexts()
  const { datacenter } = useContext(RouteContext)
  const secret = usePreference('token')
  useIdentityWatch(datacenter)
  const identity = useIdentity()
  const ended = identity?.kind === 'valid' ? undefined : identity?.kind
  const token = identity?.kind === 'valid' ? identity.token : undefined
  const isOpen = useLoginOpen()
  // A snapshot shows nothing without its token.
  const needsLogin = ended !== undefined || (settings.snapshot !== undefined && secret === '')
  // Also closes the dialog after a login in another tab.
  useLayoutEffect(() => (needsLogin ? openLogin() : closeLogin()), [secret, needsLogin])
  return (
    <>
      {secret === '' || ended ? (
        <button type="button" class="nav-item" onClick={openLogin}>
          <Icon of={ended ? TriangleAlert : LogIn} />
          <span class="truncate">{ended ? `${texts.invalid} · ${texts.logIn}` : texts.logIn}</span>
        </button>
      ) : (
        <Popover
          up
          class="nav-item"
          button={
            <>
              <Icon of={CircleUser} />
              <span class="unseen">{texts.account}: </span>
              <span class="truncate">{token ? nameOf(token) : texts.loggedIn}</span>
            </>
          }
        >
          {(close) => <Menu {...{ datacenter, token, close }} />}
        </Popover>
      )}
      {isOpen && <LoginDialog datacenter={datacenter} ended={ended} onClose={closeLogin} />}
    </>
  )
}

/** The description of a login token says nothing about its user. */
const nameOf = ({ AuthMethod, Description, AccessorID }: AclToken) =>
  AuthMethod || Description || AccessorID.slice(0, 8)

interface MenuProps {
  datacenter: string
  /** Undefined while the servers do not respond. */
  token: AclToken | undefined
  close(): void
}

function Menu({ datacenter, token, close }: MenuProps) {
  const texts = useTexts()
  const mayRead = usePermission(datacenter, 'acl', 'read')
  const closeAnd = (run: () => void) => () => {
    close()
    run()
  }
  const leave = () => {
    if (!mayLeave()) return
    logOut(datacenter).catch((error) => toast(texts.notDeleted(reasonOf(error)), { tone: 'critical' }))
  }
  const grants = [
    ...[...(token?.Policies ?? []), ...(token?.Roles ?? [])].map(({ Name }) => Name),
    ...(token?.ServiceIdentities ?? []).map(({ ServiceName }) => `service:${ServiceName}`),
    ...(token?.NodeIdentities ?? []).map(({ NodeName }) => `node:${NodeName}`),
    ...(token?.TemplatedPolicies ?? []).map(({ TemplateName }) => TemplateName),
  ]
  return (
    <>
      {token && (
        <div class="login-identity">
          <Facts
            inline
            facts={[
              [texts.accessor, <code key="id">{token.AccessorID}</code>],
              [texts.method, token.AuthMethod],
              [texts.grants, grants.length > 0 && <TagList tags={grants} max={6} />],
              [texts.expires, token.ExpirationTime && <RelativeTime time={token.ExpirationTime} />],
            ]}
          />
        </div>
      )}
      {token && mayRead && (
        <a class="menu-item" href={linkTo(datacenter, ['acls', 'tokens', token.AccessorID])} onClick={close}>
          {texts.viewToken}
        </a>
      )}
      <a class="menu-item" href={linkTo(datacenter, ['acls', 'explain'])} onClick={close}>
        {texts.explain}
      </a>
      <button type="button" class="menu-item" onClick={closeAnd(openLogin)}>
        {texts.switchToken}
      </button>
      <button type="button" class="menu-item" onClick={closeAnd(leave)}>
        {token?.AuthMethod ? texts.logOutDeletes : texts.logOut}
      </button>
    </>
  )
}
