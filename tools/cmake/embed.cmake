# cmake -D OUT=FILE.c -D DIR=api/web -D MORE=FILE -P embed.cmake: the files of the page as C arrays, for api/handlers/page_files.h.
cmake_minimum_required(VERSION 3.25)
file(GLOB FILES ${DIR}/*.html ${DIR}/*.js ${DIR}/*.css ${DIR}/*.svg)
list(APPEND FILES ${MORE})
set(arrays "")
set(rows "")
set(all "")
set(at 0)
string(REPEAT "." 100 line) # 20 octets
foreach(file ${FILES})
    get_filename_component(name ${file} NAME)
    file(READ ${file} digits HEX)
    string(LENGTH "${digits}" len)
    math(EXPR len "${len} / 2")
    string(APPEND all "${digits}")
    string(REGEX REPLACE "([0-9a-f][0-9a-f])" "0x\\1," octets "${digits}")
    string(REGEX REPLACE "(${line})" "\\1\n" octets "${octets}")
    string(APPEND arrays "static const uint8_t file_${at}[] = {\n${octets}};\n")
    string(APPEND rows "    {\"${name}\", file_${at}, ${len}},\n")
    math(EXPR at "${at} + 1")
endforeach()
string(SHA256 tag "${all}")
string(SUBSTRING "${tag}" 0 16 tag)
file(WRITE ${OUT} "#include \"api/handlers/page_files.h\"\n\n${arrays}
const struct page_file page_files[] = {\n${rows}};
const size_t page_file_count = ${at};
const char page_files_tag[] = \"${tag}\";\n")
