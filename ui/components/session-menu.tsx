/** Menu for login. */
import { useState } from 'preact/hooks'
import { setPreference, usePreference } from '../session.ts'
import { settings } from '../settings.ts'
import { useTexts } from '../texts/index.ts'

export function SessionMenu() {
  const token = usePreference('token')
  return settings.acl ? token === '' ? <Login /> : <LogOut /> : null
}

function LogOut() {
  const texts = useTexts()
  return (
    <button type="button" onClick={() => setPreference('token', '')}>
      {texts.session.logout}
    </button>
  )
}

function Login() {
  const texts = useTexts()
  const [secret, setSecret] = useState('')
  return (
    <form
      class="login"
      onSubmit={(event) => {
        event.preventDefault()
        setPreference('token', secret.trim())
      }}
    >
      <input
        type="password"
        autocomplete="off"
        aria-label={texts.session.token}
        title={texts.session.tokenHelp}
        placeholder={texts.session.token}
        value={secret}
        onInput={(event) => setSecret(event.currentTarget.value)}
      />
      <button type="submit" disabled={secret.trim() === ''}>
        {texts.session.login}
      </button>
    </form>
  )
}
