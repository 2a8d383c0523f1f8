/** Menu for login, language and theme. */
import { useState } from 'preact/hooks'
import { setPreference, type Theme, usePreference } from '../session.ts'
import { settings } from '../settings.ts'
import { currentLanguage, LANGUAGES, useTexts } from '../texts/index.ts'

const THEMES: readonly Theme[] = ['auto', 'light', 'dark']

export function SessionMenu() {
  const texts = useTexts()
  const token = usePreference('token')
  const theme = usePreference('theme')
  const language = currentLanguage(usePreference('language'))
  return (
    <div class="session">
      {settings.acl ? token === '' ? <Login /> : <LogOut /> : null}
      <select
        aria-label={texts.session.language}
        value={language}
        onChange={(event) => setPreference('language', event.currentTarget.value)}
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
        onChange={(event) => setPreference('theme', event.currentTarget.value as Theme)}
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
