// Pages and their marks: see "Pages" in docs/internals/protocols.md. A page is [key, sequence, body, signature],
// its key [[peer, run], window, number].
import { peerIdFromString } from '@libp2p/peer-id'
import { pack, sha256, unpack } from './wire.mjs'

const CONTEXT = Buffer.from('error-aggregator page 1\0')
const TALLIES = 64
const PAGES = 128
const BODY_BYTES = 128 * 1024
const FUTURE = 3600 // seconds

// What an origin signs.
export const message = ([key, sequence, body], fleet, length) =>
  Buffer.concat([CONTEXT, pack([fleet, length, key, sequence]), body])

export async function signed (key, sequence, tallies, fleet, length, privateKey) {
  const body = pack(tallies)
  return [key, sequence, body, await privateKey.sign(message([key, sequence, body], fleet, length))]
}

const hash = page => sha256(page[2], page[3])
const versionOf = page => [page[0], page[1], hash(page)]
export const mark = page => sha256(pack(versionOf(page)))

// Whether a version [key, sequence, hash] would replace `ours`.
const replaces = ([, sequence, theirHash], ours) => ours == null ||
  sequence > ours[1] || (sequence === ours[1] && Buffer.compare(Buffer.from(theirHash), hash(ours)) > 0)

// Why a page is not taken; '' if it is.
export async function refusal (page, { fleet, length, horizon, now, isMember, bannedFrom }) {
  const [[[peer, run], window, number], sequence, body, signature] = page
  if (window < horizon || window > now + FUTURE) return 'window'
  if (!isMember(peer) || window >= bannedFrom(peer)) return 'origin'
  if (window % length !== 0 || number < 0 || number >= PAGES || sequence < 1 || run.length !== 16) return 'key'
  if (body.length > BODY_BYTES || !sound(unpack(body))) return 'body'
  const good = await peerIdFromString(peer).publicKey.verify(message(page, fleet, length), signature)
  return good ? '' : 'signature'
}

function sound (tallies) {
  const keys = new Set(tallies.map(([signature, , , , , , , , service = '', user = 0]) => name([signature, service, user])))
  return tallies.length <= TALLIES && keys.size === tallies.length && tallies.every(tally => {
    const [signature, count, first, last, severity] = tally
    return signature.length > 0 && signature.length <= 64 && count >= 1 && count <= 2 ** 53 &&
      first >= 0 && first <= last && severity >= 0 && severity <= 3
  })
}

const name = key => JSON.stringify(key)

export class Pages {
  #pages = new Map()

  // Merges a page; whether it changed something.
  put (page) {
    if (!replaces(versionOf(page), this.get(page[0]))) return false
    this.#pages.set(name(page[0]), page)
    return true
  }

  get = key => this.#pages.get(name(key))

  counts () {
    const counts = {}
    for (const [, , body] of this.#pages.values()) {
      for (const [signature, count] of unpack(body)) counts[signature] = (counts[signature] ?? 0) + count
    }
    return counts
  }
}
