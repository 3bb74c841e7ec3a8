# Turns the output of "qublk WORDS --help" into a manual page. The help is the one description of its commands
# that every release of the program can give.
# Variables: words (as in "qublk volume create"), version, date, and reference (the path of command-line.md).

function escaped(text) {
    gsub(/\\/, "\\e", text)
    gsub(/-/, "\\-", text)
    gsub(/'/, "\\(aq", text)
    gsub(/`/, "\\(ga", text)
    gsub(/"/, "\\(dq", text)
    gsub(/~/, "\\(ti", text)
    return text ~ /^\./ ? "\\&" text : text
}

# Bold, with the <VALUES> in italics. A long list of choices may be broken after each.
function syntax(text) {
    text = escaped(text)
    gsub(/</, "\\fI", text)
    gsub(/>/, "\\fB", text)
    gsub(/\|/, "|\\:", text)
    return "\\fB" text "\\fR"
}

function page(command) {
    gsub(/ /, "-", command)
    return "\\fB" escaped(command) "\\fR(8)"
}

function sentence(text) { return escaped(text) (text ~ /[.!?]$/ || text == "" ? "" : ".") }

function item(term, text) { return ".TP\n" term "\n" (text == "" ? "\\&" : text) "\n" }

# The rows of the tables below a heading of the reference.
function table(heading,    line, inside, cell, rows) {
    while ((getline line <reference) > 0) {
        if (line ~ /^#/) inside = line ~ ("^#+ " heading "$")
        if (!inside || line !~ /^\| [0-9]/) continue
        gsub(/`/, "'", line)
        split(line, cell, / *\| */)
        rows = rows item("\\fB" cell[2] "\\fR", escaped(cell[3]))
    }
    close(reference)
    return rows
}

function section(title, text) { if (text != "") printf ".SH %s\n%s", title, text }

# Adds the entry of a list, once all its lines are read.
function end_entry(    name) {
    if (term == "") return
    text = sentence(text)
    if (part == "Commands") {
        name = term
        sub(/[, ].*/, "", name)
        text = text "\nSee " page(words " " name) "."
    }
    body[part] = body[part] item(syntax(term), text)
    term = text = ""
}

# A heading such as "Cluster commands" or "Common options" becomes a subsection.
/^[A-Z][A-Za-z -]*:$/ {
    end_entry()
    part = heading = substr($0, 1, length($0) - 1)
    if (heading ~ / commands$/) part = "Commands"
    if (heading ~ / options$/) part = "Options"
    if (part != heading) body[part] = body[part] ".SS " escaped(heading) "\n"
    next
}
/^ *$/ { next }
part == "Examples" { body[part] = body[part] escaped(substr($0, 3)) "\n"; next }

{
    continued = $0 ~ /^   /
    sub(/^ +/, "")
    sub(/ +$/, "")
}

part == "Description" { description = description (description == "" ? "" : " ") $0; next }
part == "Usage" {
    body[part] = body[part] (continued || body[part] == "" ? "" : ".br\n") syntax($0) "\n"
    next
}
continued { text = text (text == "" ? "" : " ") $0; next }

{
    end_entry()
    term = $0
    if (match($0, /  +/)) {
        term = substr($0, 1, RSTART - 1)
        text = substr($0, RSTART + RLENGTH)
    }
}

END {
    end_entry()
    name = words
    gsub(/ /, "-", name)
    summary = description
    sub(/(\.$|\. |; ).*/, "", summary)
    if (words == "qublk") sub(/:.*/, "", summary)
    printf ".TH \"%s\" 8 \"%s\" \"qublk %s\" \"Ublk Manual\"\n.nh\n.ad l\n", toupper(name), date, version
    section("NAME", escaped(name) " \\- " escaped(summary) "\n")
    section("SYNOPSIS", body["Usage"])
    section("DESCRIPTION", sentence(description) "\n")
    section("ARGUMENTS", body["Arguments"])
    section("COMMANDS", body["Commands"])
    section("OPTIONS", body["Options"])
    if (body["Examples"] != "") section("EXAMPLES", ".nf\n" body["Examples"] ".fi\n")
    if (words == "qublk") {
        section("EXIT STATUS", table("Exit codes"))
        section("FILES", item("\\fI/etc/qublk/qublk.json\\fR", "The settings; see " page("qublk serve") ".") \
            item("\\fI/var/lib/qublk\\fR", "The identity of the node, the metadata and the replicas.") \
            item("\\fI/run/qublk/devices\\fR", "A link to the device of each attached volume."))
        section("SEE ALSO", "The documents in \\fI/usr/share/doc/qublk\\fR.\n")
    } else {
        parent = words
        sub(/ [^ ]*$/, "", parent)
        section("SEE ALSO", page(parent) (parent == "qublk" ? "" : ", " page("qublk")) "\n")
    }
}
