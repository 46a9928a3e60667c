"""Small modules that all other folders share. They import nothing else of ours, and each can be read alone.

`limits`, `shapes`, `steps`, `times`, `user_bit` and `decoding` need only the standard library, because the library and
the reporters import them. So this file imports nothing.

`reason` lists why things happen, `text` and `width` prepare text for people, and `rule` and `commands` are plain
values. `old_formats` reads what an earlier release signed or wrote on GitHub.
"""
