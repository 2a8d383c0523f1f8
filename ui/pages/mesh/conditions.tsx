/** Shows the conditions on an HTTP request, all of which must hold. */
import { defineTexts } from '../../components/kit/index.ts'
import { conditionsOf, type RequestMatch } from './request-match.ts'

export const useMatchTexts = defineTexts({
  en: {
    any: 'Any request',
    wordGap: ' ',
    subjects: { method: 'Method', path: 'Path', header: 'Header', query: 'Query parameter' },
    operators: { Exact: 'is', Prefix: 'starts with', Suffix: 'ends with', Regex: 'matches', Present: 'is present' },
    inverted: {
      Exact: 'is not',
      Prefix: 'does not start with',
      Suffix: 'does not end with',
      Regex: 'does not match',
      Present: 'is absent',
    },
  },
  'zh-CN': {
    any: '任何请求',
    wordGap: '',
    subjects: { method: '方法', path: '路径', header: '请求头', query: '查询参数' },
    operators: { Exact: '等于', Prefix: '前缀为', Suffix: '后缀为', Regex: '匹配正则', Present: '存在' },
    inverted: { Exact: '不等于', Prefix: '前缀不为', Suffix: '后缀不为', Regex: '不匹配正则', Present: '不存在' },
  },
})

export function Conditions({ match }: { match: RequestMatch }) {
  const texts = useMatchTexts()
  const conditions = conditionsOf(match)
  return (
    <div class="mesh-conditions">
      {conditions.length === 0 && texts.any}
      {conditions.map(({ subject, name, operator, value, isInverted }, at) => (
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
          {(isInverted ? texts.inverted : texts.operators)[operator]} {value && <code>{value}</code>}
        </div>
      ))}
    </div>
  )
}
