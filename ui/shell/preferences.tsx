/** The menus for theme and language. */
import { Check, Languages, Monitor, Moon, Sun } from 'lucide-preact'
import { useLayoutEffect } from 'preact/hooks'
import { Icon, Popover } from '../components/kit/index.ts'
import { setPreference, type Theme, usePreference } from '../session.ts'
import { settings } from '../settings.ts'
import { LANGUAGE_NAMES, useLanguage } from '../texts/define.ts'
import { useTexts } from './texts.ts'

const THEME_ICONS = { auto: Monitor, light: Sun, dark: Moon }

export function Preferences() {
  const texts = useTexts()
  const theme = usePreference('theme')
  const language = useLanguage()
  useLayoutEffect(() => {
    document.documentElement.dataset.theme = theme
    document.documentElement.lang = language
  }, [theme, language])
  return (
    <div class="preferences">
      <Popover
        up
        class="button ghost icon-only"
        label={texts.theme}
        button={<Icon of={THEME_ICONS[theme] ?? Monitor} />}
      >
        {(close) =>
          (Object.keys(THEME_ICONS) as Theme[]).map((each) => (
            <button
              type="button"
              key={each}
              class="menu-item"
              aria-pressed={each === theme}
              onClick={() => {
                setPreference('theme', each)
                close()
              }}
            >
              <Icon of={THEME_ICONS[each]} />
              {texts.themes[each]}
              <span class="menu-end">{each === theme && <Icon of={Check} />}</span>
            </button>
          ))
        }
      </Popover>
      <Popover up class="button ghost icon-only" label={texts.language} button={<Icon of={Languages} />}>
        {(close) =>
          Object.entries(LANGUAGE_NAMES).map(([code, name]) => (
            <button
              type="button"
              key={code}
              lang={code}
              class="menu-item"
              aria-pressed={code === language}
              onClick={() => {
                setPreference('language', code)
                close()
              }}
            >
              {name}
              <span class="menu-end">{code === language && <Icon of={Check} />}</span>
            </button>
          ))
        }
      </Popover>
      <span class="truncate">v{settings.version}</span>
    </div>
  )
}
