/** The sentences about members that the CLI and the dashboard share. */
import { counted } from '../../counted.ts'
import type { InstallProgress } from './member.ts'

const PARTS: readonly InstallProgress['part'][] = ['state', 'messages', 'streams']

export function installText({ part, bytes, totalBytes }: InstallProgress, sizeText: (bytes: number) => string): string {
  const total = totalBytes === 0 ? '' : ` of ${part === 'streams' ? '' : 'about '}${sizeText(totalBytes)}`
  return `installs a checkpoint, part ${PARTS.indexOf(part) + 1} of ${PARTS.length} (${part}): ${sizeText(bytes)}${total}`
}

/** `spareVoters` is the number of voters that may still fail. */
export function quorumText(voters: number, spareVoters: number): string {
  const running = Math.floor(voters / 2) + 1 + spareVoters
  const text = `${running} of ${counted(voters, 'voter runs', 'voters run')}`
  return `${text}, ${spareVoters < 0 ? 'which is no majority' : `${spareVoters} more may fail`}`
}
