/** The user's token, theme and language, stored in the browser's localStorage. */
import { useLayoutEffect, useState } from 'preact/hooks'

const listeners = new Set<() => void>()

export type Theme = 'auto' | 'light' | 'dark'

interface Preferences {
  token: string
  /** The datacenter and the secret, with a space between, if this browser's own login has created the token. */
  issued: string
  /** Changes at each logout, so that all tabs notice it. */
  loggedOutAt: string
  theme: Theme
  language: string
}

const INITIAL: Preferences = { token: '', issued: '', loggedOutAt: '', theme: 'auto', language: '' }

export function getPreference<K extends keyof Preferences>(name: K): Preferences[K] {
  try {
    return (localStorage.getItem(`proconsul.${name}`) as Preferences[K] | null) ?? INITIAL[name]
  } catch {
    // Storage may be blocked; values then last only as long as the page.
    return memory[name]
  }
}

const memory: Preferences = { ...INITIAL }

export function setPreference<K extends keyof Preferences>(name: K, value: Preferences[K]): void {
  memory[name] = value
  try {
    if (value === INITIAL[name]) localStorage.removeItem(`proconsul.${name}`)
    else localStorage.setItem(`proconsul.${name}`, value)
  } catch {
    // Storage is blocked.
  }
  for (const notify of listeners) notify()
}

export function usePreference<K extends keyof Preferences>(name: K): Preferences[K] {
  const [, setValue] = useState(getPreference(name))
  // A plain effect would miss a change before the next paint.
  useLayoutEffect(() => onPreferenceChange(() => setValue(getPreference(name))), [name])
  return getPreference(name)
}

/** @returns a function that unsubscribes */
export function onPreferenceChange(notify: () => void): () => void {
  listeners.add(notify)
  // Also fires for changes in other tabs.
  addEventListener('storage', notify)
  return () => {
    listeners.delete(notify)
    removeEventListener('storage', notify)
  }
}
