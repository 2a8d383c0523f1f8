/**
 * The page `oidc/callback`, to which a provider redirects. It passes the response to the page that started the login.
 */
import { LogIn } from 'lucide-preact'
import { useEffect, useState } from 'preact/hooks'
import { Button, Empty } from '../components/kit/index.ts'
import { UI_ROOT } from '../settings.ts'
import { CHANNEL, type Message, REDIRECT_URI } from './oidc.ts'
import { useTexts } from './texts.ts'

/** After this time the page says that nobody has taken the response. A later taker is still served. */
const ORPHAN_MS = 2000

export function OidcCallback() {
  const texts = useTexts()
  const [status, setStatus] = useState<'waiting' | 'done' | 'orphan'>('waiting')
  useEffect(() => {
    const query = new URLSearchParams(location.search)
    // Keeps the code out of the history.
    history.replaceState(null, '', REDIRECT_URI)
    const state = query.get('state') ?? ''
    const error = [query.get('error'), query.get('error_description')].filter(Boolean).join(': ')
    const timer = setTimeout(() => setStatus('orphan'), ORPHAN_MS)
    const channel = new BroadcastChannel(CHANNEL)
    channel.onmessage = ({ data }: MessageEvent<Message>) => {
      if (data.kind !== 'received' || data.state !== state) return
      clearTimeout(timer)
      setStatus('done')
      close()
    }
    channel.postMessage({ kind: 'callback', state, code: query.get('code') ?? '', error } satisfies Message)
  }, [])
  return (
    <main>
      <h1 class="unseen">{texts.logIn}</h1>
      {status === 'orphan' ? (
        <Empty icon={LogIn} title={texts.callbackOrphan} actions={<Button href={UI_ROOT.href}>{texts.openUi}</Button>}>
          {texts.callbackOrphanHelp}
        </Empty>
      ) : (
        <Empty icon={LogIn} title={status === 'done' ? texts.callbackDone : texts.callback}>
          {status === 'done' && texts.callbackDoneHelp}
        </Empty>
      )}
    </main>
  )
}
