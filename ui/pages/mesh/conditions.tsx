/** Shows the conditions on an HTTP request, all of which must hold. */
import { defineTexts, MoreFields } from '../../components/kit/index.ts'
import { conditionsOf, type RequestMatch, unshownOfMatch } from './request-match.ts'

export const useMatchTexts = defineTexts({
  en: {
    any: 'Any request',
    wordGap: ' ',
    ignoresCase: '(ignoring case)',
    subjects: { method: 'Method', path: 'Path', header: 'Header', query: 'Query parameter' },
    operators: {
      Exact: 'is',
      Prefix: 'starts with',
      Suffix: 'ends with',
      Contains: 'contains',
      Regex: 'matches',
      Present: 'is present',
    },
    inverted: {
      Exact: 'is not',
      Prefix: 'does not start with',
      Suffix: 'does not end with',
      Contains: 'does not contain',
      Regex: 'does not match',
      Present: 'is absent',
    },
  },
  'zh-CN': {
    any: '任何请求',
    wordGap: '',
    ignoresCase: '（忽略大小写）',
    subjects: { method: '方法', path: '路径', header: '请求头', query: '查询参数' },
    operators: {
      Exact: '等于',
      Prefix: '前缀为',
      Suffix: '后缀为',
      Contains: '包含',
      Regex: '匹配正则',
      Present: '存在',
    },
    inverted: {
      Exact: '不等于',
      Prefix: '前缀不为',
      Suffix: '后缀不为',
      Contains: '不包含',
      Regex: '不匹配正则',
      Present: '不存在',
    },
  },
})

export function Conditions({ match }: { match: RequestMatch }) {
  const texts = useMatchTexts()
  const conditions = conditionsOf(match)
  const more = unshownOfMatch(match)
  return (
    <div class="mesh-conditions">
      {conditions.length + more.length === 0 && texts.any}
      {conditions.map(({ subject, name, operator, value, isInverted, ignoresCase }, at) => (
        <div key={at}>
          {texts.subjects[subject]}
          {name ? (
            <>
              {' '}
              <code>{name}</code>{' '}
            </>
          ) : (
            texts.wordGap
          )}
          {(isInverted ? texts.inverted : texts.operators)[operator]}{' '}
          {operator !== 'Present' && <code>{value || '""'}</code>}
          {ignoresCase && ` ${texts.ignoresCase}`}
        </div>
      ))}
      <MoreFields names={more} />
    </div>
  )
}
