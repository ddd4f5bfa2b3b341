# Rules for all Markdown files. CONTRIBUTING.md has the style guide.
default: true
line-length: {line_length: 100, tables: false, code_blocks: false, headings: false}
no-duplicate-heading: {siblings_only: true}
code-block-style: {style: fenced}
