/** Menu for login, language and theme. */
import { useState } from 'preact/hooks'
import { keep, type Theme, useKept } from '../session.ts'
import { settings } from '../settings.ts'
import { LANGUAGES, languageNow, useTexts } from '../texts/index.ts'

const THEMES: readonly Theme[] = ['auto', 'light', 'dark']

export function SessionMenu() {
  const texts = useTexts()
  const token = useKept('token')
  const theme = useKept('theme')
  const language = languageNow(useKept('language'))
  return (
    <div class="session">
      {settings.acl ? token === '' ? <Login /> : <LogOut /> : null}
      <select
        aria-label={texts.session.language}
        value={language}
        onChange={(event) => keep('language', event.currentTarget.value)}
      >
        {Object.entries(LANGUAGES).map(([code, { name }]) => (
          <option key={code} value={code} lang={code}>
            {name}
          </option>
        ))}
      </select>
      <select
        aria-label={texts.session.theme}
        value={theme}
        onChange={(event) => keep('theme', event.currentTarget.value as Theme)}
      >
        {THEMES.map((each) => (
          <option key={each} value={each}>
            {texts.session[each]}
          </option>
        ))}
      </select>
    </div>
  )
}

function LogOut() {
  const texts = useTexts()
  return (
    <button type="button" onClick={() => keep('token', '')}>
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
        keep('token', secret.trim())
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
