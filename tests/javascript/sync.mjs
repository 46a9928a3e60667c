// Sync: see "Sync" in docs/internals/protocols.md.
import { FUTURE, replaces } from './page.mjs'
import { hex, pack, unpack } from './wire.mjs'

const FETCHED = 64 // pages asked for at once
const ANSWER_BYTES = 200 * 1024
const LISTED = 4096

// This peer's answer to a question. `has`: pages, state, horizon.
export function answer (question, { pages, state, horizon }) {
  const asked = unpack(question)
  switch (asked.type) {
    case 'compare': return pack(compared(asked, pages, state, horizon))
    case 'versions': {
      const versions = asked.windows.flatMap(pages.versions) // this peer has few pages, so no list is ever cut
      return pack({ type: 'version-list', versions: versions.slice(0, LISTED) })
    }
    case 'fetch': return pack({ type: 'pages', pages: fitting(asked.keys.slice(0, FETCHED).map(pages.get)) })
    case 'fetch-state': return pack({ type: 'state', ...state.differing(asked.sums) })
    default: return Buffer.alloc(0)
  }
}

function compared (asked, pages, state, own) {
  const horizon = Math.max(asked.horizon, own)
  const same = asked.horizon === horizon && pages.sumFrom(horizon).equals(asked.pages)
  const windows = same ? [] : pages.windows(horizon).map(window => [window, pages.sumOfWindow(window)])
  return { type: 'compared', windows, state: !state.sum().equals(asked.state) }
}

function fitting (some) {
  let size = 0
  return some.filter(page => page != null && (size += page[2].length + 200) <= ANSWER_BYTES)
}

// Everything that a neighbour has and this peer lacks: {pages, facts, decisions}. `ask` takes bytes and gives bytes.
export async function pull (ask, { pages, state, horizon }, now) {
  const put = async (question, type) => {
    const given = unpack(await ask(pack(question)))
    if (given.type !== type) throw new Error(`expected ${type}, got ${given.type}`)
    return given
  }
  const first = await put({ type: 'compare', horizon, pages: pages.sumFrom(horizon), state: state.sum() }, 'compared')
  const entries = first.state ? await put({ type: 'fetch-state', sums: state.sums() }, 'state') : {}
  const windows = (first.windows ?? [])
    .filter(([window, sum]) => window >= horizon && window <= now + FUTURE && !pages.sumOfWindow(window).equals(sum))
    .map(([window]) => window)
  const wanted = windows.length > 0 ? await missing(put, pages, windows) : []
  return { pages: await fetched(put, wanted), facts: entries.facts ?? [], decisions: entries.decisions ?? [] }
}

async function missing (put, pages, windows) {
  const { versions } = await put({ type: 'versions', windows }, 'version-list')
  return versions.filter(version => replaces(version, pages.get(version[0]))).map(([key]) => key)
}

async function fetched (put, keys) {
  const got = []
  let wanted = keys
  while (wanted.length > 0) {
    const given = (await put({ type: 'fetch', keys: wanted.slice(0, FETCHED) }, 'pages')).pages
    if (given.length === 0) break
    const have = new Set(given.map(page => hex(pack(page[0]))))
    got.push(...given)
    wanted = wanted.filter(key => !have.has(hex(pack(key))))
  }
  return got
}
