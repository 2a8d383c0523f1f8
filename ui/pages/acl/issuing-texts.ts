/** The strings of the dialogs that issue tokens. */
import { defineTexts } from '../../components/kit/index.ts'

export const useIssuingTexts = defineTexts({
  en: {
    rotate: 'Rotate',
    rotateQuestion: (name: string) => `Rotate token ${name}?`,
    rotateHelp: 'A new token gets the same access and lifetime. This one expires after the grace period.',
    grace: 'Grace period',
    graceHelp: 'How long this token stays valid, such as 24h. With 0s it ends at once.',
    graceInvalid: 'Enter a duration, such as 30m or 24h.',
    issued: 'The new token',
    copyNow: 'Copy the secret now. Only a token with acl = "write" can read it later.',
    graceEnds: 'The old token ends',
    done: 'Done',
    rotated: 'This token has been rotated',
    successor: 'Open its successor',
  },
  'zh-CN': {
    rotate: '轮换',
    rotateQuestion: (name: string) => `轮换令牌 ${name}？`,
    rotateHelp: '新令牌具有相同的权限和有效期。此令牌将在宽限期结束后过期。',
    grace: '宽限期',
    graceHelp: '此令牌继续有效的时长，例如 24h。填 0s 则立即失效。',
    graceInvalid: '请输入时长，例如 30m 或 24h。',
    issued: '新令牌',
    copyNow: '请立即复制密钥。之后只有具备 acl = "write" 的令牌才能查看。',
    graceEnds: '旧令牌失效时间',
    done: '完成',
    rotated: '此令牌已轮换',
    successor: '打开新令牌',
  },
})
