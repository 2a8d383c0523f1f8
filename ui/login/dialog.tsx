/** The login dialog: a token's secret, or an OIDC auth method. It opens above the page, which keeps its state. */
import { LogIn } from 'lucide-preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { agentOf, isForbidden, isUnknownToken, reasonOf } from '../agent.ts'
import { Actions, Button, Dialog, Notice, TextField } from '../components/kit/index.ts'
import { settings } from '../settings.ts'
import { adopt, forgetToken, type Identity, logIn } from './identity.ts'
import { logInWithOidc, REDIRECT_URI } from './oidc.ts'
import { useTexts } from './texts.ts'

interface LoginDialogProps {
  datacenter: string
  /** Why the stored token is no longer valid, if that is so. */
  ended: Exclude<Identity['kind'], 'valid'> | undefined
  onClose(): void
}

export function LoginDialog({ datacenter, ended, onClose }: LoginDialogProps) {
  const texts = useTexts()
  const [secret, setSecret] = useState('')
  const [busy, setBusy] = useState(false)
  const [error, setError] = useState<string>()
  const submit = async (event: Event) => {
    event.preventDefault()
    if (busy || secret.trim() === '') return
    setBusy(true)
    try {
      const { kind } = await logIn(secret.trim(), datacenter)
      if (kind === 'valid') onClose()
      else setError(texts.rejected[kind])
    } catch (failure) {
      setError(texts.unchecked(reasonOf(failure)))
    }
    setBusy(false)
  }
  const forget = () => {
    forgetToken()
    onClose()
  }
  return (
    <Dialog reach="browser" title={texts.logIn} onClose={onClose}>
      <div class="stack">
        {ended && (
          <Notice tone="warning" title={texts.ended[ended]}>
            {texts.endedHelp}
          </Notice>
        )}
        <OidcMethods datacenter={datacenter} onDone={onClose} />
        <form class="form" onSubmit={submit}>
          <TextField
            label={texts.token}
            help={settings.snapshot ? texts.snapshotTokenHelp : texts.tokenHelp}
            type="password"
            mono
            autofocus
            value={secret}
            onChange={(text) => {
              setSecret(text)
              setError(undefined)
            }}
          />
          {error && <Notice tone="critical">{error}</Notice>}
          <Actions>
            <Button kind="primary" type="submit" aria-busy={busy} disabled={secret.trim() === ''}>
              {texts.logIn}
            </Button>
            {ended && <Button onClick={forget}>{texts.anonymous}</Button>}
          </Actions>
        </form>
      </div>
    </Dialog>
  )
}

function OidcMethods({ datacenter, onDone }: { datacenter: string; onDone(): void }) {
  const texts = useTexts()
  const [methods, setMethods] = useState<{ Name: string; DisplayName: string }[]>([])
  const [state, setState] = useState<{ url?: string; error?: unknown }>({})
  const attempt = useRef<AbortController>(undefined)
  useEffect(() => {
    // Without the list, a token still works.
    agentOf(datacenter)
      .acl.oidcMethods({ token: '' })
      .then(setMethods, () => {})
    return () => attempt.current?.abort()
  }, [datacenter])
  const start = async (method: string) => {
    attempt.current?.abort()
    attempt.current = new AbortController()
    const { signal } = attempt.current
    setState({})
    try {
      const token = await logInWithOidc({ datacenter, method, signal, onUrl: (url) => setState({ url }) })
      adopt(token.SecretID, token, datacenter, true)
      onDone()
    } catch (error) {
      if (!signal.aborted) setState({ error })
    }
  }
  if (methods.length === 0) return null
  const { url, error } = state
  return (
    <div class="stack login-methods">
      {methods.map(({ Name, DisplayName }) => (
        <Button key={Name} icon={LogIn} onClick={() => start(Name)}>
          {texts.logInWith(DisplayName || Name)}
        </Button>
      ))}
      {url && (
        <Notice>
          {texts.waiting}{' '}
          <a href={url} target="_blank" rel="noopener noreferrer">
            {texts.openProvider}
          </a>
        </Notice>
      )}
      {error !== undefined && (
        <Notice tone="critical" title={texts.oidcFailed}>
          <p>{isForbidden(error) && !isUnknownToken(error) ? texts.oidcUnbound : reasonOf(error)}</p>
          {reasonOf(error).includes('unauthorized redirect_uri') && <p>{texts.oidcRedirect(REDIRECT_URI)}</p>}
        </Notice>
      )}
    </div>
  )
}
